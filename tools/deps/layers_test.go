package deps_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

// layers lists the folders of internal from the top down, with the public packages that they use.
// docs/internals/design.md describes them.
var layers = []string{
	"internal/tests",
	"internal/testenv",
	"internal/admin",
	".",
	"internal/transportkit",
	"internal/wrap",
	"internal/settle",
	"internal/call",
	"internal/former",
	"internal/coding",
	"internal/core",
	"internal/api",
	"internal/protocol",
	"internal/engine",
	"internal/driverkit",
	"internal/format",
	"internal/failure",
	"codec",
	"internal/value",
	"internal/base",
	"driver",
}

func layerOf(packagePath string) int {
	return slices.IndexFunc(layers, func(layer string) bool { return isBelow(packagePath, layer) })
}

func TestEachFolderOfInternalIsALayer(t *testing.T) {
	t.Parallel()

	entries, err := os.ReadDir(root + "/internal")
	testenv.Must(t, err)
	for _, entry := range entries {
		if layerOf("internal/"+entry.Name()) < 0 {
			t.Errorf("internal/%s is in no layer: move it into one", entry.Name())
		}
	}
}

func TestNoLayerImportsOneAboveIt(t *testing.T) {
	t.Parallel()

	downward := 0
	eachImport(t, ".", func(file, imported string) {
		from, to := layerOf(path.Dir(file)), layerOf(imported)
		switch {
		case from < 0 || to < 0 || from == to:
		case to < from:
			t.Errorf("%s must not import %s, which is in a layer above it", file, imported)
		default:
			downward++
		}
	})
	if downward == 0 {
		t.Error("found no import from one layer to another")
	}
}

// These protocols stay free to change only while adapters reach them through the root or transportkit.
func TestOnlyTheLayersUseTheProtocols(t *testing.T) {
	t.Parallel()

	protocols := []string{"internal/former", "internal/protocol/nested", "internal/protocol/resolve"}
	eachImport(t, ".", func(file, imported string) {
		if isBelowAny(imported, protocols) && layerOf(path.Dir(file)) < 0 {
			t.Errorf("%s must not import %s: go through package idem or transportkit instead", file, imported)
		}
	})
}

// Such an assignment is how a package could call upward without an import that shows it.
func TestNoPackageAssignsAnothersVariableInInit(t *testing.T) {
	t.Parallel()

	importedNames := map[string][]string{} // by file
	eachImport(t, ".", func(file, imported string) {
		if !strings.Contains(file, "testdata/") {
			importedNames[file] = append(importedNames[file], path.Base(imported))
		}
	})
	for name, imported := range importedNames {
		file, err := parser.ParseFile(token.NewFileSet(), path.Join(root, name), nil, parser.SkipObjectResolution)
		testenv.Must(t, err)
		for _, owner := range ownersOfFieldsSetInInit(file) {
			if slices.Contains(imported, owner) {
				t.Errorf("init in %s assigns a variable of package %s", name, owner)
			}
		}
	}
}

// ownersOfFieldsSetInInit returns the x of each assignment to x.y in the file's init functions.
func ownersOfFieldsSetInInit(file *ast.File) (owners []string) {
	for _, declaration := range file.Decls {
		function, ok := declaration.(*ast.FuncDecl)
		if !ok || function.Name.Name != "init" {
			continue
		}
		for node := range ast.Preorder(function) {
			assignment, ok := node.(*ast.AssignStmt)
			if !ok {
				continue
			}
			for _, target := range assignment.Lhs {
				if field, ok := target.(*ast.SelectorExpr); ok {
					if owner, ok := field.X.(*ast.Ident); ok {
						owners = append(owners, owner.Name)
					}
				}
			}
		}
	}

	return owners
}
