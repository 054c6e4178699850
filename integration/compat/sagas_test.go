package compat_test

import (
	"path/filepath"
	"strings"
	"testing"
)

// A step's stored failure identifies the errors that it wrapped by a hash of their messages, so
// rewording an exported error can change what errors.Is finds in a failure that an earlier release
// stored.
func TestUnfinishedSagasTakeTheSamePathAfterAnUpgrade(t *testing.T) {
	t.Parallel()
	release := baseline("b1f3d32b")
	const file = "testdata/storedfailures/main.go"

	pathsWhenFinishedBy := func(v *version) []string {
		database := filepath.Join(t.TempDir(), "idem.db")
		interrupted := run(t, ".", release.standaloneProgram(t, file), "interrupt", database)
		if want := "ran [pay fallback], finished: false\n"; strings.Count(interrupted, want) != strings.Count(interrupted, "\n") {
			t.Fatalf("the release printed\n%s\nwant every line to end in %q", interrupted, want)
		}
		return strings.Split(run(t, ".", v.standaloneProgram(t, file), "finish", database), "\n")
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
