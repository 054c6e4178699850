package compat_test

import (
	"encoding/json"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/allstores"
)

var lastRelease = baselines[len(baselines)-1]

// mainModuleOnly is what users build if they upgrade the main module and keep the last release of
// all others. Most of those modules import the main module's internal packages.
var mainModuleOnly = &version{commit: "main_module_only", otherModulesFrom: lastRelease}

func TestModulesOfTheLastReleaseCompileWithTheMainModule(t *testing.T) {
	t.Parallel()
	args := []string{"-overlay", overlayOfOtherModules(t, lastRelease)}
	for _, dir := range otherModules(filesAt(t, lastRelease)) {
		args = append(args, "./"+dir+"/...")
	}
	mainModuleOnly.goBuild(t, args...)
}

// Besides the drivers, the scenarios cover the gateway, the codecs, and the adapters for gRPC,
// Connect, MCP, Watermill, River, and Asynq.
func TestModulesOfTheLastReleaseReplayRequestsWithTheMainModule(t *testing.T) {
	t.Parallel()
	allstores.Each(t, []testenv.Name{testenv.SQLite, testenv.Mongo, testenv.DynamoDB}, func(t *testing.T, store testenv.Name) {
		t.Helper()
		scenarios := []string{"exactly once", "sealed", "protobuf", "gateway", "grpc", "grpc status", "connect", "mcp", "watermill", "river", "asynq"}
		scenarios = append(scenarios, firstWithHolds.additions.scenarios...)
		want := readFixture(t, lastWithFullFixtures, store).Answers
		maps.Copy(want, readFixture(t, firstWithHolds, store).Answers)
		place := newPlace(t, store)
		first := call[map[string]report](t, mainModuleOnly, "first", place, scenarios...)
		again := call[map[string]report](t, mainModuleOnly, "again", place, scenarios...)

		for _, name := range scenarios {
			replay, applies := want[name]
			if applies && (first[name].Effects != 1 || again[name] != replay) {
				t.Errorf("%s: got %+v and then %+v, want one effect and then %+v", name, first[name], again[name], replay)
			}
		}
	})
}

// overlayOfOtherModules returns the path of a file for the go command's -overlay flag, which
// replaces the checkout's released modules with those of v, except for the main module.
func overlayOfOtherModules(t *testing.T, v *version) string {
	t.Helper()
	root, released := checkout.source(t), filesAt(t, v)
	modules := otherModules(released)

	replace := map[string]string{}
	current := splitPaths(run(t, root, "git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"))
	for _, file := range sourcesOfModules(current, modules) {
		replace[filepath.Join(root, file)] = "" // hides the file
	}
	for _, file := range sourcesOfModules(released, modules) {
		replace[filepath.Join(root, file)] = filepath.Join(v.source(t), file)
	}

	text, err := json.Marshal(map[string]map[string]string{"Replace": replace})
	testenv.Must(t, err)
	overlay := filepath.Join(t.TempDir(), "overlay.json")
	testenv.Must(t, os.WriteFile(overlay, text, 0o600))
	return overlay
}

func filesAt(t *testing.T, v *version) []string {
	t.Helper()
	return splitPaths(run(t, checkout.source(t), "git", "ls-tree", "-z", "-r", "--name-only", v.commit))
}

func splitPaths(list string) []string { return strings.Split(strings.TrimSuffix(list, "\x00"), "\x00") }

var notReleased = regexp.MustCompile(`^(examples|integration|tools)(/|$)`)

// otherModules returns the folders of the released modules among the files, except for the main
// module.
func otherModules(files []string) (dirs []string) {
	for _, file := range files {
		if dir, ok := strings.CutSuffix(file, "/go.mod"); ok && !notReleased.MatchString(dir) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// sourcesOfModules returns the files that belong to one of the modules. It leaves out go.mod and
// go.sum, so that all versions are built with the same libraries.
func sourcesOfModules(files, modules []string) (sources []string) {
	allModules := otherModules(files)
	for _, file := range files {
		dir := path.Dir(file)
		for dir != "." && !slices.Contains(allModules, dir) {
			dir = path.Dir(dir)
		}
		if name := path.Base(file); slices.Contains(modules, dir) && name != "go.mod" && name != "go.sum" {
			sources = append(sources, file)
		}
	}
	return sources
}
