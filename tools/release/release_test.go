package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/mod/sumdb/dirhash"

	"github.com/idem-go/idem/internal/testenv"
)

// releaseOfHead makes a release of HEAD in a clone of the repository, and returns it with the folder of the clone.
func releaseOfHead(t *testing.T) (r *release, repo string) {
	t.Helper()
	if os.Getenv("IDEM_TEST_ALL") == "" {
		t.Skip("only in `make test-all`: a release is made and installed")
	}
	repo = t.TempDir()
	run(t, "../..", nil, "git", "clone", ".", repo)
	// The go command keeps downloaded modules, so each test needs a new version.
	r, err := build(t.Context(), repo, t.TempDir(), fmt.Sprintf("v0.0.1-test.%d", rand.Uint32()))
	testenv.Must(t, err)
	t.Cleanup(func() { testenv.Must(t, r.forget(context.WithoutCancel(t.Context()))) })
	return r, repo
}

// The go.sum files of a release contain the checksums of the modules in the local proxy. Users get the modules that
// the go command makes from the tags. If the two differ, the go command refuses to build the release.
func TestPublishedTagsHaveTheChecksumsOfTheRelease(t *testing.T) {
	t.Parallel()
	r, repo := releaseOfHead(t)
	origin := t.TempDir()
	run(t, origin, nil, "git", "init", "--bare")
	run(t, origin, nil, "git", "config", "receive.shallowUpdate", "true") // the checkout may be shallow
	for name, value := range map[string]string{
		"remote.origin.url": origin, "user.name": "test", "user.email": "test@example.com", "tag.gpgSign": "false",
	} {
		run(t, repo, nil, "git", "config", name, value)
	}
	testenv.Must(t, r.tag(t.Context(), repo))
	for _, command := range r.pushCommands() {
		run(t, repo, nil, "sh", "-c", command)
	}

	fromOrigin := []string{
		"GOPROXY=direct", "GOSUMDB=off", "GOMODCACHE=" + t.TempDir(), "GOFLAGS=-modcacherw",
		"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url.file://" + origin + ".insteadOf", "GIT_CONFIG_VALUE_0=https://" + rootPath,
	}
	for _, m := range r.modules {
		var got map[string]any
		testenv.Must(t, json.Unmarshal([]byte(run(t, origin, fromOrigin, "go", "mod", "download", "-json", m.path+"@latest")), &got))
		want, err := dirhash.HashZip(filepath.Join(r.proxy, m.path, "@v", r.version+".zip"), dirhash.DefaultHash)
		testenv.Must(t, err)
		if got["Version"] != r.version || got["Sum"] != want {
			t.Errorf("%s@latest is %s %s, want %s %s", m.path, got["Version"], got["Sum"], r.version, want)
		}
	}
}

func TestTagThatStartsTheWorkflowIsPushedLastAndAlone(t *testing.T) {
	t.Parallel()
	r := release{version: "v1.2.3", modules: []released{{path: rootPath, dir: "."}, {path: rootPath + "/cmd/idem", dir: "cmd/idem"}}}
	want := []string{"git push --atomic origin cmd/idem/v1.2.3", "git push origin v1.2.3"}
	if got := r.pushCommands(); !slices.Equal(got, want) {
		t.Errorf("got the commands %q, want %q", got, want)
	}
}

// Each module is installed as a user would do it: a library in a new program, and the command with `go install`.
func TestEachModuleCanBeInstalledByItself(t *testing.T) {
	t.Parallel()
	r, repo := releaseOfHead(t)
	environ, err := r.environ(t.Context())
	testenv.Must(t, err)
	for _, m := range r.modules {
		if strings.Contains(m.path, "/internal/") {
			continue // installed only as a dependency of other modules
		}
		if m.dir == "cmd/idem" {
			bin := t.TempDir()
			run(t, repo, append(environ, "GOBIN="+bin, "GOFLAGS="), "go", "install", m.path+"@latest")
			if out := run(t, bin, nil, filepath.Join(bin, "idem"), "--version"); !strings.Contains(out, r.version) {
				t.Errorf("idem --version prints %q", out)
			}
			continue
		}
		dir := t.TempDir()
		run(t, dir, environ, "go", "mod", "init", "example.com/user")
		testenv.Must(t, os.WriteFile(filepath.Join(dir, "main.go"), fmt.Appendf(nil, "package main\n\nimport _ %q\n\nfunc main() {}\n", m.path), 0o600))
		run(t, dir, environ, "go", "get", m.path+"@"+r.version)
		run(t, dir, environ, "go", "build", "-o", os.DevNull, ".")
	}
}

func run(t *testing.T, dir string, env []string, name string, args ...string) string {
	t.Helper()
	out, err := output(t.Context(), dir, env, name, args...)
	testenv.Must(t, err)
	return out
}
