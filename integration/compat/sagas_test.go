package compat_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

// A step's stored failure identifies the errors that it wrapped by a hash of their messages, so rewording an exported error can
// change what errors.Is finds in a failure that an earlier release stored.
func TestUnfinishedSagasTakeTheSamePathAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	release := baseline("b1f3d32b")
	program, err := filepath.Abs("testdata/storedfailures/main.go")
	testenv.Must(t, err)

	pathsWhenFinishedBy := func(v *version) []string {
		database := filepath.Join(t.TempDir(), "idem.db")
		interrupted := run(t, release.source(t), "go", "run", "-buildvcs=false", program, "interrupt", database)
		if want := "ran [pay fallback], finished: false\n"; strings.Count(interrupted, want) != strings.Count(interrupted, "\n") {
			t.Fatalf("the release printed\n%s\nwant every line to end in %q", interrupted, want)
		}
		return strings.Split(run(t, v.source(t), "go", "run", "-buildvcs=false", program, "finish", database), "\n")
	}
	want, got := pathsWhenFinishedBy(release), pathsWhenFinishedBy(checkout)

	if all, replayed := strings.Join(want, "\n"), "idem.ErrMismatch in idem.Error: ran [fallback], finished: true"; !strings.Contains(all, replayed) {
		t.Fatalf("the release printed\n%s\nwant a replayed failure, as in %q", all, replayed)
	}
	if len(got) != len(want) {
		t.Fatalf("got %q, want %q", got, want)
	}
	for i := range want {
		if got[i] != want[i] {
			t.Errorf("got  %s\nwant %s", got[i], want[i])
		}
	}
	t.Log(strings.Join(got, "\n"))
}
