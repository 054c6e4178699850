package outcome

import (
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os/exec"
	"reflect"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

type batchOf[T any] struct{ Items []T }

func TestRawJSONIsReadUnderItsNameInEveryVersionOfGo(t *testing.T) {
	t.Parallel()
	const batch = "github.com/idem-go/idem/internal/format/outcome.batchOf"
	for typ, pattern := range map[reflect.Type]string{
		reflect.TypeFor[json.RawMessage]():                "RAW",
		reflect.TypeFor[*json.RawMessage]():               "RAW",
		reflect.TypeFor[map[string][]json.RawMessage]():   "map[string][]RAW",
		reflect.TypeFor[struct{ Body json.RawMessage }](): "struct{Body RAW}",
		reflect.TypeFor[struct{ json.RawMessage }]():      "struct{RAW}",
		reflect.TypeFor[batchOf[json.RawMessage]]():       batch + "[RAW]",
	} {
		own := &Type{Name: TypeName(typ)}
		for name, want := range map[string]bool{
			"encoding/json.RawMessage":     true,
			"encoding/json/jsontext.Value": true,
			"encoding/json.Number":         false,
		} {
			stored := strings.ReplaceAll(pattern, "RAW", name)
			if got := own.Matches(stored); got != want {
				t.Errorf("%s stored as %s: got %v, want %v", own.Name, stored, got, want)
			}
		}
	}

	embedding := &Type{Name: TypeName(reflect.TypeFor[batchOf[struct{ json.RawMessage }]]())}
	for _, field := range []string{"encoding/json.RawMessage", "RawMessage = encoding/json/jsontext.Value"} {
		if stored := batch + "[struct { " + field + " }]"; !embedding.Matches(stored) {
			t.Errorf("%s doesn't match the stored name %s", embedding.Name, stored)
		}
	}
}

// knownAliases lists the standard library's exported aliases, with their targets as the source
// spells them.
var knownAliases = map[string]string{
	// This was a type of its own in a version of Go that idem supports, so movedStandardTypes has
	// it.
	"encoding/json.RawMessage": "jsontext.Value",

	// These became aliases too, but results can't have an interface type with methods.
	"encoding/json.Marshaler":   "jsonv2.Marshaler",
	"encoding/json.Unmarshaler": "jsonv2.Unmarshaler",

	// These were already aliases in Go 1.25, or when they were added.
	"debug/buildinfo.BuildInfo":      "debug.BuildInfo",
	"encoding/json.Options":          "jsonopts.Options",
	"encoding/json/jsontext.Options": "jsonopts.Options",
	"encoding/json/v2.Marshalers":    "typedMarshalers",
	"encoding/json/v2.Options":       "jsonopts.Options",
	"encoding/json/v2.Unmarshalers":  "typedUnmarshalers",
	"html/template.FuncMap":          "template.FuncMap",
	"os.DirEntry":                    "fs.DirEntry",
	"os.FileInfo":                    "fs.FileInfo",
	"os.FileMode":                    "fs.FileMode",
	"os.PathError":                   "fs.PathError",
}

// A type that becomes an alias gets its target's name, which makes its stored results unreadable.
func TestEveryStandardAliasIsKnown(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it parses the whole standard library")
	const format = `{{range .GoFiles}}{{$.ImportPath}} {{$.Dir}}/{{.}}{{"\n"}}{{end}}`
	files, err := exec.CommandContext(t.Context(), "go", "list", "-f", format, "std").Output()
	testenv.Must(t, err)

	found := 0
	for line := range strings.Lines(string(files)) {
		importPath, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		if file == "" || strings.Contains(importPath, "internal") || strings.HasPrefix(importPath, "vendor/") {
			continue
		}
		for name, target := range exportedAliases(t, file) {
			found++
			if alias := importPath + "." + name; knownAliases[alias] != target {
				t.Errorf("%s is an alias of %s; add it to knownAliases and, if reflection used to give it another name, to movedStandardTypes", alias, target)
			}
		}
	}
	if found == 0 {
		t.Error("found no aliases, although os.FileMode is one")
	}
}

func exportedAliases(t *testing.T, path string) map[string]string {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	testenv.Must(t, err)

	targets := map[string]string{}
	for _, declaration := range file.Decls {
		group, ok := declaration.(*ast.GenDecl)
		if !ok {
			continue
		}
		for _, spec := range group.Specs {
			if typ, ok := spec.(*ast.TypeSpec); ok && typ.Assign.IsValid() && typ.Name.IsExported() {
				targets[typ.Name.Name] = types.ExprString(typ.Type)
			}
		}
	}
	return targets
}
