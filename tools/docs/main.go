// Command docs checks the Markdown files of the repository: links to other files and their headings,
// Go code, and spelling. `make lint-docs` runs it. With -write it writes llms.txt, as `make llms` does.
package main

import (
	"bytes"
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"log"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"github.com/golangci/misspell"
	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	"github.com/yuin/goldmark/text"
)

func main() {
	log.SetFlags(0)
	write := flag.Bool("write", false, "write llms.txt")
	flag.Parse()
	if err := run(flag.Arg(0), *write); err != nil {
		log.Fatal(err)
	}
}

// run checks the documentation of the repository in root, or writes llms.txt.
func run(root string, write bool) error {
	docs, err := read(root)
	if err != nil {
		return err
	}
	reference, err := llms(docs)
	if err != nil {
		return err
	}
	if write {
		return os.WriteFile(llmsFile, reference, 0o600)
	}
	problems, err := compile(docs)
	if err != nil {
		return err
	}
	if old, err := os.ReadFile(llmsFile); err != nil || !bytes.Equal(old, reference) {
		problems = append(problems, llmsFile+" is not up to date: run make llms")
	}
	for _, path := range slices.Sorted(maps.Keys(docs)) {
		problems = append(problems, docs[path].check(path, docs)...)
	}
	if len(problems) > 0 {
		return errors.New(strings.Join(problems, "\n"))
	}
	return nil
}

// document is a Markdown file.
type document struct {
	source   []byte
	title    string
	headings map[string]bool // keyed by anchor
	links    []string
	snippets []snippet
	diagrams []string // Mermaid source
}

// read returns the Markdown files below root, keyed by relative path.
func read(root string) (map[string]*document, error) {
	if err := os.Chdir(root); err != nil {
		return nil, err
	}
	docs := map[string]*document{}
	return docs, filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != "." && (d.Name()[0] == '.' || path == "bin" || d.Name() == "testdata"):
			return filepath.SkipDir
		case filepath.Ext(path) != ".md":
			return nil
		}
		source, err := os.ReadFile(path) //nolint:gosec // a file of the repository
		docs[path] = parse(source)
		return err
	})
}

func parse(source []byte) *document {
	d := &document{source: source, headings: map[string]bool{}}
	root := goldmark.New(goldmark.WithExtensions(extension.GFM)).Parser().Parse(text.NewReader(source))
	_ = ast.Walk(root, func(n ast.Node, entering bool) (ast.WalkStatus, error) {
		if !entering {
			return ast.WalkContinue, nil
		}
		switch n := n.(type) {
		case *ast.Heading:
			heading := string(n.Lines().Value(source))
			d.title = cmp.Or(d.title, heading)
			d.headings[anchor(heading)] = true
		case *ast.Link:
			d.links = append(d.links, string(n.Destination))
		case *ast.Image:
			d.links = append(d.links, string(n.Destination))
		case *ast.FencedCodeBlock:
			switch string(n.Language(source)) {
			case "mermaid":
				d.diagrams = append(d.diagrams, string(n.Lines().Value(source)))
			case "go":
				before := source[:n.Lines().At(0).Start]
				d.snippets = append(d.snippets, snippet{line: bytes.Count(before, []byte("\n")) + 1, code: string(n.Lines().Value(source))})
			}
		}
		return ast.WalkContinue, nil
	})
	return d
}

// anchor returns the URL fragment that GitHub generates for a heading.
func anchor(heading string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == ' ':
			return '-'
		case unicode.IsLetter(r), unicode.IsNumber(r), r == '-', r == '_':
			return unicode.ToLower(r)
		}
		return -1
	}, heading)
}

func (d *document) check(path string, docs map[string]*document) (problems []string) {
	for _, link := range d.links {
		if p := checkLink(path, link, docs); p != "" {
			problems = append(problems, path+": "+p)
		}
	}
	for _, diagram := range d.diagrams {
		if strings.Contains(diagram, ";") {
			problems = append(problems, path+": a diagram contains a semicolon, which ends a statement in Mermaid: use a comma")
		}
	}
	_, mistakes := misspell.New().Replace(string(d.source))
	for _, m := range mistakes {
		problems = append(problems, fmt.Sprintf("%s:%d: %q is a misspelling of %q", path, m.Line, m.Original, m.Corrected))
	}
	return problems
}

// checkLink returns what is wrong with a link to a file of the repository.
func checkLink(from, link string, docs map[string]*document) string {
	if strings.Contains(link, "://") || strings.HasPrefix(link, "mailto:") {
		return ""
	}
	file, heading, _ := strings.Cut(link, "#")
	target := filepath.Join(filepath.Dir(from), file)
	if file == "" {
		target = from
	}
	if _, err := os.Stat(target); err != nil {
		return fmt.Sprintf("the link %s leads to no file", link)
	}
	if heading != "" && (docs[target] == nil || !docs[target].headings[heading]) {
		return fmt.Sprintf("the link %s leads to no heading", link)
	}
	return ""
}
