package compat_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

var (
	// lastRelease is the only release that can run beside the checkout, so no other one is built.
	lastRelease = &version{commit: "44162cd2b"}
	checkout    = &version{}
)

// durableStores are the stores that two processes can share.
var durableStores = append([]testenv.Name{testenv.Mongo, kv, testenv.DynamoDB}, allstores.Durable...)

// version is a state of the repository.
type version struct {
	commit string // empty for the checkout

	unpack, build sync.Once
	compiling     sync.Mutex // two builds at once would both compile the packages that they share
}

func TestMain(m *testing.M) {
	testenv.UseMemory()
	m.Run()
}

// folder returns a folder for the version. It is the same in each run, so that the build cache
// applies.
func (v *version) folder(t *testing.T, name string) string {
	t.Helper()
	return filepath.Join(checkout.source(t), "bin", ".compat", v.commit, name)
}

// source returns the folder with the files of the version. The release gets the checkout's
// caller, and a workspace with the same libraries.
func (v *version) source(t *testing.T) string {
	t.Helper()
	root, err := filepath.Abs("../..")
	testenv.Must(t, err)
	if v == checkout {
		return root
	}

	dir := v.folder(t, "source")
	v.unpack.Do(func() { run(t, root, "bash", "integration/compat/unpack.sh", v.commit, dir) })
	return dir
}

// program returns the path of "caller" or "idem", built from the version.
func (v *version) program(t *testing.T, name string) string {
	t.Helper()
	dir := v.folder(t, "programs")
	v.build.Do(func() {
		testenv.Must(t, os.RemoveAll(dir))
		v.goBuild(t, "-o", dir+"/", "./integration/compat/caller", "./cmd/idem")
	})
	return filepath.Join(dir, name)
}

// goBuild runs "go build" in the version's folder.
func (v *version) goBuild(t *testing.T, args ...string) {
	t.Helper()
	dir := v.source(t)
	v.compiling.Lock()
	defer v.compiling.Unlock()
	run(t, dir, "go", slices.Concat([]string{"build", "-ldflags=-s -w"}, v.buildFlags(), args)...)
}

// buildFlags returns the flags for every build of the version, so that its packages are compiled
// only once.
func (v *version) buildFlags() []string {
	flags := []string{"-buildvcs=false"}
	if v == lastRelease {
		// A release's programs take longer to compile than to run. Libraries keep their flags, so
		// they come from the cache.
		flags = append(flags, "-gcflags="+module+"/...=-l -dwarf=false")
	}
	return flags
}

// buildFolder returns a folder on disk for the programs that "go test" builds. They can't run from
// the temporary folder of [testenv.UseMemory], because containers mount /dev/shm with noexec.
func buildFolder(t *testing.T) string {
	t.Helper()
	dir := checkout.folder(t, "tmp")
	testenv.Must(t, os.MkdirAll(dir, 0o750))
	return dir
}

// run runs a command in dir, and returns its output.
func run(t *testing.T, dir, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), "GOTMPDIR="+buildFolder(t))
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}
