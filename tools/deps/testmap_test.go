package deps_test

import (
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

const testMap = ".github/TESTS.md"

// mappedPattern matches a path in the map, such as `./internal/apitest` or `./drivers/sql/...`.
var mappedPattern = regexp.MustCompile("`\\./([\\w/-]+?)(/\\.{3})?`")

func TestMapNamesEveryFolderOfTests(t *testing.T) {
	t.Parallel()

	patterns := readTestMap(t)
	for _, folder := range foldersOfTests(t) {
		if !slices.ContainsFunc(patterns, func(p packagePattern) bool { return p.matches(folder) }) {
			t.Errorf("%s has tests, but %s doesn't lead to them; add `./%s` to a row there", folder, testMap, folder)
		}
	}
}

func TestMapNamesOnlyFoldersThatExist(t *testing.T) {
	t.Parallel()

	for _, p := range readTestMap(t) {
		if !isFolder(p.folder) {
			t.Errorf("%s names ./%s, which doesn't exist; correct or delete that row", testMap, p.folder)
		}
	}
}

// packagePattern is a path as go test takes it.
type packagePattern struct {
	folder       string
	includesTree bool // it ends with /...
}

func (p packagePattern) matches(folder string) bool {
	return folder == p.folder || p.includesTree && isBelow(folder, p.folder)
}

// readTestMap returns the paths in the map's tables.
func readTestMap(t *testing.T) (patterns []packagePattern) {
	t.Helper()

	text, err := os.ReadFile(filepath.Join(root, testMap))
	testenv.Must(t, err)
	for line := range strings.Lines(string(text)) {
		if !strings.HasPrefix(line, "|") {
			continue
		}
		for _, match := range mappedPattern.FindAllStringSubmatch(line, -1) {
			patterns = append(patterns, packagePattern{folder: match[1], includesTree: match[2] != ""})
		}
	}
	return patterns
}

// foldersOfTests returns every folder below the root that has a test file.
func foldersOfTests(t *testing.T) []string {
	t.Helper()

	folders := map[string]bool{}
	err := fs.WalkDir(os.DirFS(root), ".", func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (file == "bin" || file == ".git" || entry.Name() == "testdata"):
			return fs.SkipDir
		case strings.HasSuffix(file, "_test.go") && path.Dir(file) != ".":
			folders[path.Dir(file)] = true
		}
		return nil
	})
	testenv.Must(t, err)
	if len(folders) == 0 {
		t.Fatal("found no tests")
	}
	return slices.Sorted(maps.Keys(folders))
}
