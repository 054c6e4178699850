package tests

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

const (
	root          = "../../.."
	examplesPath  = "github.com/idem-go/idem/examples/"
	readersModule = "example.com/shop"
	everyProgram  = "*" // stands for a folder's Go files other than tests
)

// copies has the files that the manual tells its readers to copy from each folder.
var copies = map[string][]string{
	"charge":               {everyProgram, "charge_test.go"},
	"checkout":             {"shop.go", "stripe.go", "service.go", "webhooks.go", "stripe_webhooks.go", "refunds.go", "stripe_refunds.go", "receipts.go"},
	"cron":                 {everyProgram, "billing_test.go"},
	"custom-driver":        {everyProgram, "backend_test.go"},
	"debits":               {"shop.go", "stripe.go", "backupcard.go", "shop_test.go"},
	"enlist":               {everyProgram, "explore_test.go"},
	"fallback":             {everyProgram, "fallback_test.go", "client_test.go"},
	"httpclient":           {everyProgram, "httpclient_test.go"},
	"payouts":              {everyProgram, "payouts_test.go"},
	"stripepay":            {everyProgram, "stripepay_test.go"},
	"stripepay/stripemock": {everyProgram},
	"subscription":         {everyProgram, "service_test.go"},
	"testing":              {everyProgram, "shop_test.go"},
	"tutorial":             {"shop.go", "main.go", "shop_test.go"},
}

func TestEveryTestThatTheManualLinksToIsCopied(t *testing.T) {
	t.Parallel()
	link, found := regexp.MustCompile(`examples/([\w/-]+)/(\w+_test\.go)`), 0
	testenv.Must(t, filepath.WalkDir(filepath.Join(root, "docs"), func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".md" {
			return err
		}
		page, err := os.ReadFile(path)
		for _, match := range link.FindAllStringSubmatch(string(page), -1) {
			found++
			if !slices.Contains(copies[match[1]], match[2]) {
				t.Errorf("%s links to %s, so add that file to copies", path, match[0])
			}
		}
		return err
	}))
	if found == 0 {
		t.Error("the manual links to no test")
	}
}

func TestCopiesAndTheirTestsCompileInAnotherModule(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it compiles the examples again")
	// Unlike "go test -c", this doesn't link.
	runGo(t, newReadersModule(t), "list", "-export", "-test", "./...")
}

func TestCopiedTestsPassInAnotherModule(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "it repeats the examples' crash tests")
	runGo(t, newReadersModule(t), "test", "-v", "-vet=off", "-timeout=30m", "./...")
}

// newReadersModule returns the folder of a module that has the copies. It shares a workspace with the repository's
// modules, so that it uses the same libraries from the same build cache, but their internal packages are closed to it.
func newReadersModule(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for folder, files := range copies {
		copyExample(t, folder, files, filepath.Join(dir, folder))
	}
	copyFile(t, filepath.Join(root, "go.work.sum"), filepath.Join(dir, "go.work.sum"))

	modules := strings.Split(strings.TrimSpace(runGo(t, root, "list", "-m", "-f", "{{.Dir}}")), "\n")
	runGo(t, dir, "mod", "init", readersModule)
	runGo(t, dir, append([]string{"work", "init", "."}, modules...)...)
	return dir
}

func copyExample(t *testing.T, folder string, files []string, to string) {
	t.Helper()
	from := filepath.Join(root, "examples", folder)
	entries, err := os.ReadDir(from)
	testenv.Must(t, err)
	testenv.Must(t, os.MkdirAll(to, 0o700))

	for _, entry := range entries {
		name := entry.Name()
		if slices.Contains(files, everyProgram) && strings.HasSuffix(name, ".go") && !strings.HasSuffix(name, "_test.go") {
			copyFile(t, filepath.Join(from, name), filepath.Join(to, name))
		}
	}
	for _, name := range files {
		if name != everyProgram {
			copyFile(t, filepath.Join(from, name), filepath.Join(to, name))
		}
	}
}

// copyFile also points the file's imports of other examples at their copies, so a missing one is an error.
func copyFile(t *testing.T, from, to string) {
	t.Helper()
	content, err := os.ReadFile(from)
	testenv.Must(t, err)
	testenv.Must(t, os.WriteFile(to, []byte(strings.ReplaceAll(string(content), `"`+examplesPath, `"`+readersModule+"/")), 0o600))
}

func runGo(t *testing.T, dir string, args ...string) string {
	t.Helper()
	var problems strings.Builder
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir, cmd.Stderr = dir, &problems
	// A reader saves their own versions instead of copying testdata, whose types have our import paths.
	cmd.Env = append(cmd.Environ(), "GOPROXY=off", "GOWORK=", "IDEMTEST_SAVE=1")
	output, err := cmd.Output()
	if err != nil {
		t.Fatalf("go %s: %v\n%s%s", args[0], err, &problems, output)
	}
	return string(output)
}
