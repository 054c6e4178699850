package deps_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/mod/modfile"
	"golang.org/x/mod/semver"

	"github.com/idem-go/idem/internal/testenv"
)

// go get and go install ignore the workspace, so an old requirement gives users a library that we
// don't test, without its security fixes.
func TestModulesRequireTheLibrariesThatTheWorkspaceTests(t *testing.T) {
	t.Parallel()

	content, err := os.ReadFile(filepath.Join(root, "go.work"))
	testenv.Must(t, err)
	workspace, err := modfile.ParseWork("go.work", content, nil)
	testenv.Must(t, err)

	for _, module := range workspace.Use {
		checkVersions(t, filepath.Join(module.Path, "go.mod"))
	}
}

// checkVersions reports each library that a go.mod file requires in an older version than the
// workspace selects.
func checkVersions(t *testing.T, path string) {
	t.Helper()

	required := librariesRequiredBy(t, path)

	// Listing modules instead of packages covers the libraries of other platforms too. With -e,
	// they needn't be downloaded.
	list := exec.CommandContext(t.Context(), "go", "list", "-m", "-e", "-f={{.Path}} {{.Version}}")
	for library := range required {
		list.Args = append(list.Args, library)
	}
	list.Dir = root
	list.Env = append(list.Environ(), "GOPROXY=off")
	list.Stderr = t.Output()
	output, err := list.Output()
	testenv.Must(t, err)

	for line := range strings.Lines(string(output)) {
		library, tested, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch {
		case !semver.IsValid(tested):
			t.Errorf("got no version of %s from the workspace; run this test with the repository's go.work", library)
		case semver.Compare(required[library], tested) < 0:
			t.Errorf("%s requires %s %s, but the workspace has %s; run `make newest`", path, library, required[library], tested)
		}
	}
}

// librariesRequiredBy returns the version of each third-party module in a go.mod file.
func librariesRequiredBy(t *testing.T, path string) map[string]string {
	t.Helper()

	content, err := os.ReadFile(filepath.Join(root, path))
	testenv.Must(t, err)
	file, err := modfile.Parse(path, content, nil)
	testenv.Must(t, err)

	versions := map[string]string{}
	for _, requirement := range file.Require {
		if _, isOwn := relative(requirement.Mod.Path); !isOwn {
			versions[requirement.Mod.Path] = requirement.Mod.Version
		}
	}
	return versions
}
