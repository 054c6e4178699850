package programs

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

func TestProgramsUseEveryOptionAndEveryMethodOfAttempt(t *testing.T) {
	t.Parallel()
	used := map[string]bool{}
	eachNode(t, "*_test.go", func(n ast.Node) {
		if selector, ok := n.(*ast.SelectorExpr); ok {
			used[types.ExprString(selector)] = true
		}
	})

	wanted := 0
	eachNode(t, "../../../*.go", func(n ast.Node) {
		name := nameToDraw(n)
		if name == "" {
			return
		}
		wanted++
		if !used[name] {
			t.Errorf("no program uses %s", name)
		}
	})
	if wanted == 0 {
		t.Error("found no option in package idem")
	}
}

// nameToDraw returns how a program would refer to the declaration of an option or of a method of
// Attempt. For other nodes, it returns "".
func nameToDraw(n ast.Node) string {
	f, ok := n.(*ast.FuncDecl)
	switch {
	case !ok || !f.Name.IsExported():
	case f.Recv != nil && types.ExprString(f.Recv.List[0].Type) == "*Attempt":
		return "run." + f.Name.Name
	case f.Recv == nil && f.Type.Results.NumFields() == 1 && strings.HasSuffix(types.ExprString(f.Type.Results.List[0].Type), "Option"):
		return "idem." + f.Name.Name
	}
	return ""
}

// eachNode calls visit for each node of the files that match the pattern.
func eachNode(t *testing.T, pattern string, visit func(ast.Node)) {
	t.Helper()
	paths, err := filepath.Glob(pattern)
	testenv.Must(t, err)
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		testenv.Must(t, err)
		for n := range ast.Preorder(file) {
			visit(n)
		}
	}
}
