package main

import (
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

const root = "../.."

// eachGoFile calls f for the Go files of all modules. The path is relative to the root.
func eachGoFile(t *testing.T, f func(path string, file *ast.File)) {
	t.Helper()
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (name == "bin" || entry.Name() == "testdata" || name != "." && strings.ContainsAny(entry.Name()[:1], "._")):
			return fs.SkipDir
		case path.Ext(name) != ".go":
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path.Join(root, name), nil, parser.SkipObjectResolution)
		if err == nil {
			f(name, file)
		}
		return err
	})
	testenv.Must(t, err)
}

// selects reports whether go test runs a test of the package with these arguments.
func selects(args []string, importPath, test string) bool {
	run, skip := strings.TrimPrefix(args[0], "-run="), strings.TrimPrefix(args[1], "-skip=")
	return slices.Contains(args, importPath) && regexp.MustCompile(run).MatchString(test) &&
		(skip == "" || !regexp.MustCompile(skip).MatchString(test))
}

func TestEachTestIsInExactlyOnePart(t *testing.T) {
	t.Parallel()
	arguments := map[string][]string{}
	for _, name := range names() {
		var err error
		arguments[name], err = describe(t.Context(), root, []string{name, "arguments"})
		testenv.Must(t, err)
	}

	isTest := regexp.MustCompile(`^(Test|Example|Fuzz)`)
	tests := map[string]int{} // of each part
	eachGoFile(t, func(name string, file *ast.File) {
		for _, declaration := range file.Decls {
			f, ok := declaration.(*ast.FuncDecl)
			if !ok || f.Recv != nil || !strings.HasSuffix(name, "_test.go") || !isTest.MatchString(f.Name.Name) {
				continue
			}
			in := slices.DeleteFunc(names(), func(part string) bool {
				return !selects(arguments[part], path.Join(module, path.Dir(name)), f.Name.Name)
			})
			if len(in) != 1 {
				t.Errorf("%s of %s is in the parts %q, want one: add a new module to go.work, or change parts.go", f.Name.Name, name, in)
				continue
			}
			tests[in[0]]++
		}
	})
	for _, name := range names() {
		if tests[name] == 0 {
			t.Errorf("the part %s has no test", name)
		}
	}
}

// runAnotherWay lists the test files that a check runs although a build constraint excludes them.
var runAnotherWay = []string{
	"codec/netaddress_go128_test.go", // the nightly job with the newest Go runs it once that is Go 1.28
	"idemtest/stores_test.go",        // idemtest/internal/tests runs it through an overlay
}

func TestNoBuildConstraintHidesATestFromTheParts(t *testing.T) {
	t.Parallel()
	nightly := build.Default
	nightly.GOOS, nightly.GOARCH, nightly.CgoEnabled, nightly.BuildTags = "linux", "amd64", true, []string{"race"}
	eachGoFile(t, func(name string, _ *ast.File) {
		if !strings.HasSuffix(name, "_test.go") || slices.Contains(runAnotherWay, name) {
			return
		}
		built, err := nightly.MatchFile(path.Split(path.Join(root, name)))
		testenv.Must(t, err)
		if !built {
			t.Errorf("no part builds %s: remove its build constraint; a slow test calls testenv.SkipUnlessAll", name)
		}
	})
}

func TestEachFolderOfAPartExists(t *testing.T) {
	t.Parallel()
	for _, p := range parts {
		for _, folder := range p.folders {
			if _, err := os.Stat(path.Join(root, folder)); err != nil {
				t.Errorf("%s: %v", p.name, err)
			}
		}
	}
}

func TestNightlyWorkflowHasAJobForEachPart(t *testing.T) {
	t.Parallel()
	workflow, err := os.ReadFile(root + "/.github/workflows/nightly.yml")
	testenv.Must(t, err)
	if want := "part: [" + strings.Join(names(), ", ") + "]\n"; !strings.Contains(string(workflow), want) {
		t.Errorf("nightly.yml lacks the line %s", want)
	}
}
