package failure

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

// A method that is missing from the table would look like one that the error lacks.
func TestEveryMethodOfAPathCanBeFound(t *testing.T) {
	t.Parallel()

	path := regexp.MustCompile(`"[\w.()]+"`)
	method := regexp.MustCompile(`(\w+)\(\)`)
	files, err := filepath.Glob("*.go")
	testenv.Must(t, err)

	named := map[string]bool{}
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		source, err := os.ReadFile(file)
		testenv.Must(t, err)
		paths := strings.Join(path.FindAllString(string(source), -1), " ")
		for _, match := range method.FindAllStringSubmatch(paths, -1) {
			named[match[1]] = true
			if methodLookups[match[1]] == nil {
				t.Errorf("%s reads %s: add it to methods.go", file, match[0])
			}
		}
	}
	for name := range methodLookups {
		if !named[name] {
			t.Errorf("no path names %s(): remove it from methods.go", name)
		}
	}
}
