package main

import (
	"bytes"
	"cmp"
	"fmt"
	"go/ast"
	"go/doc"
	"go/parser"
	"go/printer"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const (
	llmsFile = "llms.txt"
	module   = "github.com/idem-go/idem"
	guides   = "https://github.com/idem-go/idem/blob/main/"

	// llmsIntro is the beginning of llms.txt.
	llmsIntro = `# idem

> idem is a Go library that makes operations safe to retry. The first call with a key runs a function and stores its
> result. Later calls with that key get the stored result. An operation has a guarantee, which decides what happens if
> the process dies in the middle: AtLeastOnce, AtMostOnce or ExactlyOnce.

Rules for programs that use idem:

- Create each idem.Operation with idem.New, once, when the program starts, and call Operation.Verify. idem.NewOperation is deprecated.
- A key must be the same when a request is repeated, and different for each new request. Never make it inside the call.
- Give each middleware and interceptor a principal, such as the logged-in customer, with WithPrincipal. Otherwise one customer could get
  another's response. Pass WithoutPrincipal only if all callers may share keys.
- Outside a middleware, make a key that a client chooses with idem.JoinKey(customer, key).
- Choose ExactlyOnce only if the function writes nothing but the store's own database, through idemsql.Tx or idemsql.InTx.
- Pass Attempt.StepKey("charge") on to payment providers, not Attempt.Key. Use another purpose for each request that one function makes.
- Under ExactlyOnce, idem commits after the function. Publish events with idem.Later, and drop cache entries with idem.AfterCommit.
- If the program uses idem.Later or idem.Resumable, run Operation.Resume in a goroutine. It retries failed jobs, and finishes the
  calls whose client has gone.
- To book in the database inside an AtLeastOnce function, use idem.StepOn.
- Inside the function, use the context that it gets.
- Check errors with errors.Is(err, idem.ErrInProgress) and the like. ErrInProgress means: retry after Error.RetryAfter.
- Return transient errors as they are, so that a retry runs the function again. Do not turn them into results.
- An error is transient unless the program declares it permanent. Register final answers, such as a decline, with idem.Replayable or
  idem.ReplayableSentinel.
- Names that are given to operations, Wrap, Step, handlers and listeners are stored. Do not change them.
- Call Operation.Drain before the program exits.
`
)

// referenced lists the directories of the packages that llms.txt covers.
var referenced = []string{
	".", "drivers/sql", "drivers/redis", "drivers/memory", "transports/idemhttp", "transports/idemqueue", "transports/idemevent",
	"drivers/pgx", "idemconfig", "idemtest",
}

// llms returns a reference of the API for coding assistants, in the form of https://llmstxt.org. It
// contains the signatures and first sentences of the packages' documentation, and the examples that run as
// tests.
func llms(docs map[string]*document) ([]byte, error) {
	var b bytes.Buffer
	b.WriteString(llmsIntro)
	for _, dir := range referenced {
		if err := writePackage(&b, dir); err != nil {
			return nil, err
		}
	}
	b.WriteString("\n## Guides\n\n")
	for _, path := range slices.Sorted(maps.Keys(docs)) {
		if strings.HasPrefix(filepath.ToSlash(path), "docs/") {
			fmt.Fprintf(&b, "- [%s](%s%s)\n", docs[path].title, guides, filepath.ToSlash(path))
		}
	}
	return b.Bytes(), nil
}

// writePackage writes the API and the examples of a package.
func writePackage(b *bytes.Buffer, dir string) error {
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		return err
	}
	fset := token.NewFileSet()
	var files []*ast.File
	for _, path := range paths {
		isTest := strings.HasSuffix(path, "_test.go")
		if isTest && !strings.HasPrefix(filepath.Base(path), "example") {
			continue
		}
		file, err := parser.ParseFile(fset, path, nil, parser.ParseComments)
		if err != nil {
			return err
		}
		files = append(files, file)
	}
	p, err := doc.NewFromFiles(fset, files, filepath.ToSlash(filepath.Join(module, dir)))
	if err != nil {
		return err
	}
	w := &listing{Buffer: b, fset: fset, pkg: p}
	fmt.Fprintf(b, "\n%s\n\n```go\nimport %s %q\n", p.Synopsis(p.Doc), p.Name, p.ImportPath)
	w.values(p.Consts)
	w.values(p.Vars)
	w.funcs(p.Funcs)
	for _, t := range p.Types {
		w.declaration(t.Decl, t.Doc)
		w.values(t.Consts)
		w.values(t.Vars)
		w.funcs(t.Funcs)
		w.funcs(t.Methods)
	}
	b.WriteString("```\n")
	for _, e := range doc.Examples(files...) {
		code, err := w.body(e.Code)
		if err != nil {
			return err
		}
		fmt.Fprintf(b, "\nExample: %s\n\n```go\n%s\n```\n", strings.Join(strings.Fields(cmp.Or(e.Doc, e.Name)), " "), code)
	}
	return nil
}

// listing writes the declarations of a package, each with the first sentence of its documentation.
type listing struct {
	*bytes.Buffer

	fset *token.FileSet
	pkg  *doc.Package
}

func (w *listing) values(values []*doc.Value) {
	for _, v := range values {
		w.declaration(v.Decl, v.Doc)
	}
}

func (w *listing) funcs(funcs []*doc.Func) {
	for _, f := range funcs {
		if strings.HasPrefix(f.Doc, f.Name+" implements ") {
			continue // callers of the package do not need it
		}
		f.Decl.Body = nil
		w.declaration(f.Decl, f.Doc)
	}
}

func (w *listing) declaration(d ast.Decl, text string) {
	switch d := d.(type) {
	case *ast.GenDecl:
		d.Doc = nil
	case *ast.FuncDecl:
		d.Doc = nil
	}
	comment := ""
	if text = w.pkg.Synopsis(text); text != "" {
		comment = "// " + text + "\n"
	}
	config := printer.Config{Mode: printer.TabIndent | printer.UseSpaces, Tabwidth: 4}
	fmt.Fprint(w, "\n", comment)
	_ = config.Fprint(w, w.fset, d) // writing to a buffer cannot fail
	fmt.Fprintln(w)
}

// body returns the source of a block, without its braces. The code of an example can also be a whole file.
func (w *listing) body(block ast.Node) (string, error) {
	begin, end := w.fset.Position(block.Pos()), w.fset.Position(block.End())
	source, err := os.ReadFile(begin.Filename)
	if err != nil {
		return "", err
	}
	if _, whole := block.(*ast.File); whole {
		return strings.TrimSpace(string(source)), nil
	}
	lines := strings.Split(string(source[begin.Offset+1:end.Offset-1]), "\n")
	for i := range lines {
		lines[i] = strings.TrimPrefix(lines[i], "\t")
	}
	return strings.TrimSpace(strings.Join(lines, "\n")), nil
}
