package tests_test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/leaks"
	"github.com/idem-go/idem/internal/testenv/overlay"
)

func TestMain(m *testing.M) {
	testenv.UseMemory()
	leaks.VerifyTestMain(m)
}

// The tests in stores_test.go use idemtest's unexported code, so they can't move to this package.
func TestIgnoredTestsOfIdemtestPass(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it builds the tests of idemtest again")
	const dir, file = "../..", "stores_test.go"
	source, err := os.ReadFile(dir + "/" + file)
	testenv.Must(t, err)

	var names []string
	for _, match := range regexp.MustCompile(`(?m)^func (Test\w+)`).FindAllStringSubmatch(string(source), -1) {
		names = append(names, match[1])
	}
	enabled := map[string]string{file: strings.Replace(string(source), "//go:build ignore", "", 1)}
	if passed := overlay.Test(t, dir, "^("+strings.Join(names, "|")+")$", enabled); len(passed) == 0 {
		t.Errorf("no test in %s passed", file)
	}
}
