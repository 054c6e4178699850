package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

const rootPath = "github.com/idem-go/idem"

// clone returns a clone of HEAD, and its empty origin.
func clone(t *testing.T) (dir, origin string) {
	t.Helper()
	if _, err := os.Stat("../../.git"); err != nil {
		t.Skip("this copy of the source is not a git repository")
	}
	dir = t.TempDir()
	origin = t.TempDir()
	shell(t, origin, nil, "git init --bare --initial-branch=main && git config receive.shallowUpdate true")
	shell(t, "../..", nil, "git clone . "+dir)
	shell(t, dir, nil, "git checkout -B main && git config user.name test && git config user.email test@example.com && "+
		"git config commit.gpgSign false && git config tag.gpgSign false && git remote set-url origin "+origin)
	return dir, origin
}

func TestCheckFailsOnlyAfterAChangeOfTheProduct(t *testing.T) {
	t.Parallel()
	dir, _ := clone(t)
	for change, outdates := range map[string]bool{
		"echo >>example_test.go":                                      false,
		"echo >>drivers/redis/scripts/claim.lua":                      true,
		"echo >>transports/internal/rpc/doc.go":                       true,
		"go mod edit -require=example.com/new@v1.0.0 idemotel/go.mod": true,
	} {
		testenv.Must(t, run(t.Context(), dir, "pin", io.Discard))
		shell(t, dir, nil, change+" && git add . && git commit --message change")
		if err := run(t.Context(), dir, "check", io.Discard); (err != nil) != outdates {
			t.Errorf("after %s: got %v, want an error: %v", change, err, outdates)
		}
	}
}

func TestPinIsOneCommitUnlessARequiredVersionDoesNotExist(t *testing.T) {
	t.Parallel()
	dir, _ := clone(t)
	testenv.Must(t, run(t.Context(), dir, "pin", io.Discard))

	for change, want := range map[string]string{
		"echo >>README.md": "0",
		"echo >>idem.go":   "1",
		"go mod edit -require=" + rootPath + "@v0.0.0 transports/internal/rpc/go.mod": "2",
	} {
		before := shell(t, dir, nil, change+" && git commit --quiet --all --message change && git rev-parse HEAD")
		testenv.Must(t, run(t.Context(), dir, "pin", io.Discard))
		testenv.Must(t, run(t.Context(), dir, "check", io.Discard))
		if got := shell(t, dir, nil, "git rev-list --count "+before+"..HEAD"); got != want {
			t.Errorf("after %s: got %s commits, want %s", change, got, want)
		}
	}
}

func TestPinAndReleaseLeaveUnreleasedModulesAlone(t *testing.T) {
	t.Parallel()
	dir, _ := clone(t)
	before := shell(t, dir, nil, "echo >>idem.go && git commit --quiet --all --message change && git rev-parse HEAD")
	testenv.Must(t, run(t.Context(), dir, "pin", io.Discard))
	testenv.Must(t, run(t.Context(), dir, "v1.99.0", io.Discard))
	if got := shell(t, dir, nil, "git diff --name-only "+before+" -- "+strings.Join(notReleased, " ")); got != "" {
		t.Errorf("got changes in %q, want none", got)
	}
}

func TestTagThatStartsTheWorkflowIsPushedAlone(t *testing.T) {
	t.Parallel()
	dir, _ := clone(t)
	var commands strings.Builder
	testenv.Must(t, run(t.Context(), dir, "v1.99.0", &commands))
	testenv.Must(t, run(t.Context(), dir, "check", io.Discard))
	if want := "\ngit push origin v1.99.0\n"; !strings.Contains(commands.String(), want) {
		t.Errorf("got %q, want a line %q", &commands, want)
	}
}

// Each module is installed as a user would do it: a library in a new program, and the command with
// `go install`.
func TestEachModuleCanBeInstalledFromMainAfterARelease(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "a release is made and installed")
	dir, origin := clone(t)
	var commands strings.Builder
	testenv.Must(t, run(t.Context(), dir, "v1.99.0", &commands))
	shell(t, dir, nil, commands.String()+"echo >>idem.go && git commit --all --message change")
	testenv.Must(t, run(t.Context(), dir, "pin", io.Discard))
	shell(t, dir, nil, "git push origin main")

	user := []string{
		"GOPROXY=" + shell(t, origin, nil, `echo "file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY)"`),
		"GOPRIVATE=" + rootPath, "GOMODCACHE=" + t.TempDir(), "GOFLAGS=-modcacherw", "GOBIN=" + origin, "GIT_ALLOW_PROTOCOL=file",
		"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url.file://" + origin + ".insteadOf", "GIT_CONFIG_VALUE_0=https://" + rootPath,
	}
	r, err := open(t.Context(), dir)
	testenv.Must(t, err)
	for _, m := range r.modules {
		if !m.released() || strings.Contains(m.dir, "internal") {
			continue
		}
		program, path := t.TempDir(), m.file.Module.Mod.Path
		testenv.Must(t, os.WriteFile(filepath.Join(program, "user.go"), fmt.Appendf(nil, "package user\n\nimport _ %q\n", path), 0o600))

		script := "go mod init example.com/user && go get MODULE@latest && go get MODULE@main && go build . && go list -m MODULE"
		if m.dir == "cmd/idem" {
			script = `go install MODULE@main && "$GOBIN/idem" --version`
		}
		if got := shell(t, program, user, strings.ReplaceAll(script, "MODULE", path)); !strings.Contains(got, "v1.99.1-0.") {
			t.Errorf("%s@main is %q, want a version after the release", path, got)
		}
	}
}

func shell(t *testing.T, dir string, env []string, script string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), env...)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	testenv.Must(t, err)
	return strings.TrimSpace(string(out))
}
