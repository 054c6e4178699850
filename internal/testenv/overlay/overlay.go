// Package overlay runs a package's tests with some of its files replaced.
//
// go mod tidy downloads whatever the tests of an imported package need, regardless of build tags
// other than "ignore". A test that needs SQLite therefore usually moves to another package.
// Examples and tests of unexported code can't move, so they get that import from an overlay.
package overlay

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
)

// Test runs the tests in dir that match pattern, as if dir contained files, which maps names to
// contents. It reports each of their results as a subtest of t, and returns the names of the tests
// that passed.
func Test(t *testing.T, dir, pattern string, files map[string]string) (passed []string) {
	t.Helper()

	args := []string{"test", "-json", "-vet=off", "-count=1", "-run=" + pattern, "-overlay=" + write(t, dir, files)}
	if deadline, ok := t.Deadline(); ok {
		args = append(args, "-timeout="+time.Until(deadline).String())
	}
	if hasRaceDetector() {
		args = append(args, "-race")
	}
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir, cmd.Stderr = dir, t.Output()
	events, exitErr := cmd.Output()

	outputOf := map[string]string{} // the compiler and the package itself print under ""
	for line := range bytes.Lines(events) {
		var event struct{ Action, Test, Output string }
		testenv.Must(t, json.Unmarshal(line, &event)) //nolint:musttag // go test's names
		outputOf[event.Test] += event.Output
		if event.Test == "" {
			continue
		}
		switch event.Action {
		case "pass":
			passed = append(passed, event.Test)
			t.Run(event.Test, func(t *testing.T) { t.Log(outputOf[event.Test]) })
		case "skip":
			t.Run(event.Test, func(t *testing.T) { t.Skip(outputOf[event.Test]) })
		case "fail":
			t.Run(event.Test, func(t *testing.T) { t.Error(outputOf[event.Test]) })
		default:
			continue
		}
		delete(outputOf, event.Test)
	}
	if exitErr != nil {
		// After a panic, the explanation is in the output of a test that never ended.
		t.Errorf("go test in %s: %v\n%v", dir, exitErr, outputOf)
	}
	return passed
}

// write returns the path of a file for go test's -overlay flag.
func write(t *testing.T, dir string, files map[string]string) string {
	t.Helper()

	dir, err := filepath.Abs(dir)
	testenv.Must(t, err)
	// Go caches a test's result until a file or a directory that this process reads changes.
	testenv.Must(t, testenv.ErrorOf(os.ReadDir(dir)))

	temp, replacements := t.TempDir(), map[string]string{}
	for name, content := range files {
		replacements[filepath.Join(dir, name)] = filepath.Join(temp, name)
		testenv.Must(t, os.WriteFile(filepath.Join(temp, name), []byte(content), 0o600))
	}
	encoded, err := json.Marshal(map[string]map[string]string{"Replace": replacements})
	testenv.Must(t, err)
	path := filepath.Join(temp, "overlay.json")
	testenv.Must(t, os.WriteFile(path, encoded, 0o600))
	return path
}

func hasRaceDetector() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}
