// Command docs checks the Markdown files of the repository: links to other files and their
// headings, lists, Go code, and spelling. It also checks that the guides and the examples use
// idem.New and test whether they have a transaction, that each guide which another file names
// exists, and that the links in public doc comments resolve. `make lint-docs` runs it.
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
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/golangci/misspell"
	"github.com/yuin/goldmark/v2/ast"
	"github.com/yuin/goldmark/v2/extension"
	"github.com/yuin/goldmark/v2/parser"
	"github.com/yuin/goldmark/v2/text"
)

func main() {
	log.SetFlags(0)
	flag.Parse()
	if err := run(flag.Arg(0)); err != nil {
		log.Fatal(err)
	}
}

// run checks the documentation of the repository in root.
func run(root string) error {
	docs, err := read(root)
	if err != nil {
		return err
	}
	problems, err := compile(docs)
	if err != nil {
		return err
	}
	unsafe, err := checkOptions(docs)
	if err != nil {
		return err
	}
	problems = append(problems, unsafe...)
	missing, err := checkPaths(docs)
	if err != nil {
		return err
	}
	problems = append(problems, missing...)
	broken, err := checkComments(".")
	if err != nil {
		return err
	}
	problems = append(problems, broken...)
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
	links    []link
	prose    []string // the text of each paragraph, without code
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
		case d.IsDir() && isSkipped(path):
			return filepath.SkipDir
		case filepath.Ext(path) != ".md":
			return nil
		}
		source, err := os.ReadFile(path) //nolint:gosec // a file of the repository
		docs[path] = parse(source)
		return err
	})
}

// isSkipped reports whether a directory contains built programs or test data, or is hidden and is
// not .github.
func isSkipped(dir string) bool {
	name := filepath.Base(dir)
	return dir != "." && dir != ".github" && (name[0] == '.' || dir == "bin" || name == "testdata")
}

func parse(source []byte) *document {
	d := &document{source: source, headings: map[string]bool{}}
	root := parser.New(parser.WithExtensions(extension.NewGFMParser())).Parse(source)
	_ = ast.Walk(root, func(n ast.Node, entering bool) (ast.WalkStatus, error) {
		if !entering {
			return ast.WalkContinue, nil
		}
		switch n := n.(type) {
		case *ast.Heading:
			heading := text.NewLinesFromSegments(n.Source()).Str(source)
			d.title = cmp.Or(d.title, heading)
			d.headings[anchor(heading)] = true
		case *ast.Link:
			d.links = append(d.links, link{n.Destination.Str(source), words(n, source)})
		case *ast.Image:
			d.links = append(d.links, link{destination: n.Destination.Str(source)})
		case *ast.Paragraph:
			d.prose = append(d.prose, words(n, source))
		case *ast.CodeBlock:
			switch language, _ := n.Language(source); language {
			case "mermaid":
				d.diagrams = append(d.diagrams, n.Value.Str(source))
			case "go":
				before := source[:n.Value.Segments()[0].Start]
				d.snippets = append(d.snippets, snippet{line: bytes.Count(before, []byte("\n")) + 1, code: n.Value.Str(source)})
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

// words returns the text of a node. A code span becomes the word "code".
func words(n ast.Node, source []byte) string {
	var b strings.Builder
	for child := n.FirstChild(); child != nil; child = child.NextSibling() {
		switch child := child.(type) {
		case *ast.CodeSpan:
			b.WriteString("code")
		case *ast.Text:
			b.WriteString(child.Value.Str(source))
			if child.SoftLineBreak() {
				b.WriteByte(' ')
			}
		default:
			b.WriteString(words(child, source))
		}
	}
	return b.String()
}

// listMarker matches the marker of a list item after the end of a sentence.
var listMarker = regexp.MustCompile(`\S*[.:;] (\d\.|[-*]) \S+`)

func (d *document) check(path string, docs map[string]*document) (problems []string) {
	for _, l := range d.links {
		if p := l.check(path, docs); p != "" {
			problems = append(problems, path+": "+p)
		}
	}
	for _, paragraph := range d.prose {
		if marker := listMarker.FindString(paragraph); marker != "" {
			problems = append(problems, fmt.Sprintf("%s: a list runs into a paragraph at %q: begin each item on a new line", path, marker))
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
