package tests_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/overlay"
)

// The tests in drivers/sql can't import SQLite, or every user would download it. Its examples
// therefore end with "Prints:" instead of "Output:", and run only here.
func TestExamplesAndTestsOfTheDriverPassOnSQLite(t *testing.T) {
	t.Parallel()
	const dir = "../.."
	files := map[string]string{"linksqlite_test.go": "package idemsql\n\nimport _ \"modernc.org/sqlite\"\n"}

	paths, err := filepath.Glob(dir + "/example*_test.go")
	testenv.Must(t, err)
	var examples []string
	for _, path := range paths {
		source, err := os.ReadFile(path)
		testenv.Must(t, err)
		files[filepath.Base(path)] = strings.ReplaceAll(string(source), "// Prints:", "// Output:")
		examples = append(examples, regexp.MustCompile(`(?m)^func Example\w*`).FindAllString(string(source), -1)...)
	}
	if len(examples) == 0 {
		t.Fatal("drivers/sql has no examples")
	}

	passed := overlay.Test(t, dir, ".", files)
	for _, example := range examples {
		if name := strings.TrimPrefix(example, "func "); !slices.Contains(passed, name) {
			t.Errorf("%s failed, or didn't run because it doesn't end with a Prints comment", name)
		}
	}
}
