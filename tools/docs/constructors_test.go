package main

import (
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

// The go doc command reads unexported declarations too. If one embeds error or declares a variable
// of that type, it takes error for one of the package's own types, and no longer lists a function
// that returns (*T, error) under T.
func TestGoDocListsConstructorsUnderTheirTypes(t *testing.T) {
	t.Parallel()
	for dir, files := range filesByPublicPackage(t) {
		listed := constructors(t, files, doc.AllDecls)
		for _, name := range constructors(t, files, 0) {
			if !slices.Contains(listed, name) {
				t.Errorf("go doc %s doesn't list %s under its type", dir, name)
			}
		}
	}
}

func filesByPublicPackage(t *testing.T) map[string][]string {
	t.Helper()
	files := map[string][]string{}
	testenv.Must(t, filepath.WalkDir("../..", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{".git", "bin", "cmd", "examples", "integration", "internal", "testdata", "tools"}, entry.Name()):
			return fs.SkipDir
		case strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go"):
			files[filepath.Dir(path)] = append(files[filepath.Dir(path)], path)
		}
		return nil
	}))
	return files
}

func constructors(t *testing.T, paths []string, mode doc.Mode) (names []string) {
	t.Helper()
	positions := token.NewFileSet()
	var files []*ast.File
	for _, path := range paths {
		file, err := parser.ParseFile(positions, path, nil, parser.SkipObjectResolution)
		testenv.Must(t, err)
		files = append(files, file)
	}
	pkg, err := doc.NewFromFiles(positions, files, "", mode)
	testenv.Must(t, err)
	for _, typ := range pkg.Types {
		for _, f := range typ.Funcs {
			names = append(names, f.Name)
		}
	}
	return names
}
