package idem_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"reflect"
	"regexp"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

// go doc omits the fields and methods of an alias, so users know only those that its comment names.
func TestCommentOfEachErrorAliasNamesItsFieldsAndMethods(t *testing.T) {
	t.Parallel()

	for _, pointer := range []reflect.Type{reflect.TypeFor[*idem.Error](), reflect.TypeFor[*idem.ReplayedError]()} {
		var names []string
		for field := range pointer.Elem().Fields() {
			names = append(names, field.Name)
		}
		for method := range pointer.Methods() {
			if method.Name != "Error" && method.Name != "Unwrap" {
				names = append(names, method.Name)
			}
		}

		comment := commentOfAlias(t, pointer.Elem().Name())
		for _, name := range names {
			if !regexp.MustCompile(`\b` + name + `\b`).MatchString(comment) {
				t.Errorf("the comment of %v doesn't explain %s", pointer.Elem(), name)
			}
		}
	}
}

func commentOfAlias(t *testing.T, name string) string {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "../../errors.go", nil, parser.ParseComments)
	testenv.Must(t, err)
	for _, declaration := range file.Decls {
		if types, ok := declaration.(*ast.GenDecl); ok && types.Tok == token.TYPE && types.Specs[0].(*ast.TypeSpec).Name.Name == name {
			return types.Doc.Text()
		}
	}
	return ""
}
