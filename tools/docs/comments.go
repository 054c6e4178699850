package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/build"
	"go/doc"
	"go/doc/comment"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const module = "github.com/idem-go/idem"

var (
	// unresolvedLink matches a name in brackets, which go/doc leaves as text if it finds no target.
	// It skips brackets that are part of an expression, as in Page[T] or items[][id].
	unresolvedLink = regexp.MustCompile(`(?:^|[^\w\]])(\[\*?[A-Za-z][\w\s./'-]*\])\B`)

	// manualPath matches a Markdown file or anything below the manual's folder.
	manualPath = regexp.MustCompile(`[\w./-]+\.md\b|\bdocs/[\w/-]+`)
)

// checkComments returns the links and paths in the API reference that a reader of pkg.go.dev can't
// follow.
func checkComments(root string) (problems []string, _ error) {
	r := &reference{root: root, positions: token.NewFileSet(), packages: map[string]*documentedPackage{}}
	err := filepath.WalkDir(root, func(dir string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return err
		}
		dir, err = filepath.Rel(root, dir)
		if err != nil {
			return err
		}
		if isSkipped(dir) || d.Name() == "internal" || slices.Contains([]string{"examples", "integration", "tools"}, dir) {
			return filepath.SkipDir
		}

		p, err := r.load(path.Join(module, filepath.ToSlash(dir)))
		if errors.As(err, new(*build.NoGoError)) {
			return nil
		}
		if err != nil {
			return err
		}
		problems = append(problems, r.checkPackage(p)...)
		return nil
	})
	return problems, err
}

// reference reads the documentation of the repository's packages, and of the packages that they
// link to.
type reference struct {
	root      string
	positions *token.FileSet
	packages  map[string]*documentedPackage // keyed by import path
}

type documentedPackage struct {
	parser   *comment.Parser // knows the package's imports and exported names
	comments []*ast.CommentGroup
}

func (r *reference) load(importPath string) (*documentedPackage, error) {
	if p := r.packages[importPath]; p != nil {
		return p, nil
	}
	source, err := r.locate(importPath)
	if err != nil {
		return nil, err
	}
	files := make([]*ast.File, len(source.GoFiles))
	for i, name := range source.GoFiles {
		files[i], err = parser.ParseFile(r.positions, filepath.Join(source.Dir, name), nil, parser.ParseComments)
		if err != nil {
			return nil, err
		}
	}
	api, err := doc.NewFromFiles(r.positions, files, importPath, doc.PreserveAST)
	if err != nil {
		return nil, err
	}

	p := &documentedPackage{parser: api.Parser()}
	for _, file := range files {
		p.comments = append(p.comments, exportedComments(file)...)
	}
	r.packages[importPath] = p
	return p, nil
}

func (r *reference) locate(importPath string) (*build.Package, error) {
	if dir, ok := strings.CutPrefix(importPath+"/", module+"/"); ok {
		return build.ImportDir(filepath.Join(r.root, dir), 0)
	}
	return build.Import(importPath, "", 0)
}

// exportedComments removes a file's unexported declarations, and returns the doc comments that
// remain.
func exportedComments(file *ast.File) (comments []*ast.CommentGroup) {
	ast.FileExports(file)
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			return n.Recv == nil || isExportedType(n.Recv.List[0].Type)
		case *ast.BlockStmt:
			return false
		case *ast.CommentGroup:
			comments = append(comments, n)
		}
		return true
	})
	return comments
}

func isExportedType(receiver ast.Expr) bool {
	for n := range ast.Preorder(receiver) {
		if name, ok := n.(*ast.Ident); ok {
			return name.IsExported()
		}
	}
	return false
}

func (r *reference) checkPackage(p *documentedPackage) (problems []string) {
	for _, group := range p.comments {
		for _, text := range proseOf(p.parser.Parse(group.Text()).Content) {
			for _, problem := range r.checkText(text) {
				problems = append(problems, fmt.Sprintf("%s: %s", r.positions.Position(group.Pos()), problem))
			}
		}
	}
	return problems
}

// proseOf returns the text of paragraphs and lists, since code blocks and headings can't have
// links.
func proseOf(blocks []comment.Block) (prose []comment.Text) {
	for _, block := range blocks {
		if paragraph, ok := block.(*comment.Paragraph); ok {
			prose = append(prose, paragraph.Text...)
		}
		if list, ok := block.(*comment.List); ok {
			for _, item := range list.Items {
				prose = append(prose, proseOf(item.Content)...)
			}
		}
	}
	return prose
}

func (r *reference) checkText(text comment.Text) (problems []string) {
	switch text := text.(type) {
	case comment.Plain:
		for _, match := range unresolvedLink.FindAllStringSubmatch(string(text), -1) {
			problems = append(problems, fmt.Sprintf("the link %q doesn't resolve; correct the name, or add its import path or URL", match[1]))
		}
		for _, page := range manualPath.FindAllString(string(text), -1) {
			problems = append(problems, fmt.Sprintf("%s isn't a link; use its URL below %s", page, guides))
		}
	case *comment.DocLink:
		// go/doc checks names in the comment's own package, but accepts any name in another.
		if text.ImportPath != "" {
			return r.checkTarget(strings.TrimPrefix(text.DefaultURL(""), "/"))
		}
	case *comment.Link:
		if target, ok := strings.CutPrefix(text.URL, "https://pkg.go.dev/"+module); ok {
			return r.checkTarget(module + target)
		}
	}
	return problems
}

// checkTarget checks a link to a package or one of its names, such as "net/http#Client.Do".
func (r *reference) checkTarget(target string) []string {
	importPath, name, _ := strings.Cut(target, "#")
	p, err := r.load(importPath)
	if err != nil {
		return []string{fmt.Sprintf("the link to %s leads to no package: %v", target, err)}
	}

	// An anchor with a hyphen, such as hdr-Codes, is a section rather than a name.
	if name == "" || strings.Contains(name, "-") {
		return nil
	}
	receiver, member, isMember := strings.Cut(name, ".")
	if !isMember {
		receiver, member = "", name
	}
	if !p.parser.LookupSym(receiver, member) {
		return []string{fmt.Sprintf("the link to %s leads to no exported name", target)}
	}
	return nil
}
