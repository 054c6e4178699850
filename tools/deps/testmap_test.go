package deps_test

import (
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

const (
	testMap      = ".github/TESTS.md"
	contributing = ".github/CONTRIBUTING.md"
)

func TestMapReachesEveryFolderOfTests(t *testing.T) {
	t.Parallel()

	var reached []string
	for _, folders := range reach(t, readPatterns(t, testMap)) {
		reached = append(reached, folders...)
	}
	for _, folder := range foldersWith(t, "_test.go") {
		if !slices.Contains(reached, folder) {
			t.Errorf("%s has tests, but no pattern in %s reaches them; add `./%s` to a row there", folder, testMap, folder)
		}
	}
}

func TestPatternReachesEveryModuleBelowIt(t *testing.T) {
	t.Parallel()

	modules, workspaces := foldersWith(t, "go.mod"), foldersWith(t, "go.work")
	for _, page := range []string{testMap, contributing} {
		for p, reached := range reach(t, readPatterns(t, page)) {
			tree, isTree := strings.CutSuffix(p.pathFromRoot(), "/...")
			for _, nested := range modules {
				if !isTree || !isBelow(nested, tree) || slices.Contains(workspaces, nested) {
					continue
				}
				if !slices.ContainsFunc(reached, func(folder string) bool { return moduleOf(folder) == nested }) {
					t.Errorf("%s: %s skips the module in %s; write %s/%s/... instead", page, p.text, nested, module, tree)
				}
			}
		}
	}
}

// packagePattern is an argument of go test, which runs in the workspace's folder.
type packagePattern struct {
	workspace string // empty for the repository's root
	text      string
}

func (p packagePattern) pathFromRoot() string {
	return path.Join(p.workspace, strings.TrimPrefix(p.text, module+"/"))
}

// reach asks the go command which folders each pattern selects, and fails the test if one selects none. Loading a workspace
// is slow, so all of its patterns share one command.
func reach(t *testing.T, patterns []packagePattern) map[packagePattern][]string {
	t.Helper()

	textsByWorkspace := map[string][]string{}
	for _, p := range patterns {
		textsByWorkspace[p.workspace] = append(textsByWorkspace[p.workspace], p.text)
	}

	folders := map[packagePattern][]string{}
	for workspace, texts := range textsByWorkspace {
		for line := range strings.Lines(listMatches(t, workspace, texts)) {
			importPath, matches, _ := strings.Cut(line, " ")
			for text := range strings.FieldsSeq(matches) {
				p := packagePattern{workspace: workspace, text: text}
				folders[p] = append(folders[p], path.Join(".", strings.TrimPrefix(importPath, module)))
			}
		}
	}

	for _, p := range patterns {
		if len(folders[p]) == 0 {
			t.Errorf("%s reaches no package; correct or delete it", p.text)
		}
	}
	return folders
}

// listMatches returns a line for each selected package, with its import path and then the patterns that match it.
func listMatches(t *testing.T, workspace string, patterns []string) string {
	t.Helper()

	const format = `{{.ImportPath}} {{join .Match " "}}`
	list := exec.CommandContext(t.Context(), "go", append([]string{"list", "-find", "-f", format}, patterns...)...)
	list.Dir = filepath.Join(root, workspace)
	list.Env = append(list.Environ(), "GOWORK=")
	list.Stderr = t.Output()
	out, err := list.Output()
	if err != nil {
		t.Fatalf("go list: %v; correct or delete the pattern that it names", err)
	}
	return string(out)
}

// patternInText matches ".", "./driver", "github.com/idem-go/idem/codec/...", and "-C examples/metrics ./...".
var patternInText = regexp.MustCompile("[` ](?:-C (\\S+) )?(\\./[\\w./-]+|" + regexp.QuoteMeta(module) + "/[\\w./-]+)|`(\\.)`")

// readPatterns returns the patterns in a page's tables and go test commands.
func readPatterns(t *testing.T, page string) (patterns []packagePattern) {
	t.Helper()

	text, err := os.ReadFile(filepath.Join(root, page))
	testenv.Must(t, err)
	for line := range strings.Lines(string(text)) {
		isRow := strings.HasPrefix(line, "|") && !strings.HasPrefix(line, "| `make")
		if !isRow && !strings.HasPrefix(line, "go test") {
			continue
		}
		for _, match := range patternInText.FindAllStringSubmatch(line, -1) {
			patterns = append(patterns, packagePattern{workspace: match[1], text: strings.TrimSuffix(match[2]+match[3], "/")})
		}
	}
	if len(patterns) == 0 {
		t.Fatalf("found no patterns in %s", page)
	}
	return patterns
}

// foldersWith returns every folder that has a file whose name ends with suffix.
func foldersWith(t *testing.T, suffix string) []string {
	t.Helper()

	folders := map[string]bool{}
	err := fs.WalkDir(os.DirFS(root), ".", func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (file == "bin" || file == ".git" || entry.Name() == "testdata"):
			return fs.SkipDir
		case strings.HasSuffix(file, suffix):
			folders[path.Dir(file)] = true
		}
		return nil
	})
	testenv.Must(t, err)
	if len(folders) == 0 {
		t.Fatalf("found no %s", suffix)
	}
	return slices.Sorted(maps.Keys(folders))
}
