package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

func TestEachFailureCountsOnceEvenIfNoTestHasRun(t *testing.T) {
	t.Parallel()

	s, err := read(strings.NewReader(`
		{"Action":"pass","Package":"good","Test":"TestA"}
		{"Action":"output","Package":"good","Test":"TestB","Output":"    b_test.go:7: no server\n"}
		{"Action":"skip","Package":"good","Test":"TestB"}
		{"Action":"pass","Package":"good"}
		{"Action":"skip","Package":"empty"}
		{"Action":"fail","Package":"bad","Test":"TestC"}
		{"Action":"fail","Package":"bad"}
		{"Action":"build-fail","ImportPath":"broken"}
		{"Action":"fail","Package":"broken"}`))
	testenv.Must(t, err)

	if got, want := s.describe(nil, true), "\nSkipped tests, by reason:\n    1  no server\n\n1 passed, 2 failed, 1 skipped\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSkipForLackOfAServerIsToldFromOthers(t *testing.T) {
	t.Parallel()

	for why, want := range map[string]bool{"testenv: IDEM_TEST_GALERA is not set": true, "needs ExactlyOnce": false} {
		if got := (summary{reasons: map[string]int{why: 1}}).lacksServers(); got != want {
			t.Errorf("%s: got %v, want %v", why, got, want)
		}
	}
}

func TestStallInATestThatPassesIsCounted(t *testing.T) {
	t.Parallel()

	s, err := read(strings.NewReader(`
		{"Action":"output","Package":"good","Test":"TestA","Output":"    a_test.go:7: inconclusive because of a stall: seed 3\n"}
		{"Action":"output","Package":"good","Test":"TestA","Output":"    a_test.go:9: 500 payouts\n"}
		{"Action":"pass","Package":"good","Test":"TestA"}`))
	testenv.Must(t, err)

	if got, want := s.describe(nil, false), "inconclusive: 1."; !strings.Contains(got, want) {
		t.Errorf("got %q, want it to contain %q", got, want)
	}
}

// skipRecorder counts each skip twice, as if two tests had the same reason.
type skipRecorder struct {
	testing.TB

	into *summary
}

func (r *skipRecorder) Skipf(format string, args ...any) {
	r.into.reasons[fmt.Sprintf(format, args...)] += 2
	r.into.skipped += 2
}

// The reasons come from package testenv itself, so that rewording one can't move its tests to the
// wrong line.
//
//nolint:paralleltest // it changes the environment
func TestSkippedTestsAreGroupedByHowToRunThem(t *testing.T) {
	for _, variable := range []string{"PATH", "CI", "IDEM_TEST_REQUIRE", "IDEM_TEST_MORE", "IDEM_TEST_ALL", "IDEM_TEST_MYSQL", "IDEM_TEST_GALERA", "IDEM_TEST_REDIS_CLUSTER"} {
		t.Setenv(variable, "")
	}
	s := summary{passed: 9, reasons: map[string]int{}}
	recorder := &skipRecorder{TB: t, into: &s}
	testenv.SkipUnlessMore(recorder, "it builds a program")
	testenv.SkipUnlessMore(recorder, "it fills a table")
	testenv.SkipUnlessAll(recorder, "it kills a server")
	testenv.Backend(recorder, testenv.MySQL)
	testenv.Backend(recorder, testenv.RedisCluster)
	testenv.Backend(recorder, testenv.Galera)
	testenv.NeedProgram(recorder, "nginx")
	recorder.Skipf("needs %s", "ExactlyOnce")

	want := strings.Join([]string{
		"",
		"Skipped tests (add SKIPS=1 to list every reason):",
		"    4  are slow; CI and `make test-all` run them, and so does IDEM_TEST_MORE=1",
		"    2  are slower still, or kill servers; `make test-all` runs them",
		"    4  need other servers (galera, redis-cluster); `make test-all` starts them",
		"    2  need programs (nginx); `scripts/install-programs` installs them",
		"    2  don't apply to their store or to this machine",
		"",
		"WARNING: mysql did not start, so this run skipped 2 tests that it should have run. To see why: scripts/services up mysql",
		"",
		"9 passed, 0 failed, 16 skipped",
		"",
	}, "\n")
	if got := s.describe([]string{"postgres", "mysql"}, false); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
