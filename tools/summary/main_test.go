package main

import (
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

	if got, want := s.String(), "\nSkipped tests, by reason:\n    1  no server\n\n1 passed, 2 failed, 1 skipped\n"; got != want {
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

	if got, want := s.String(), "inconclusive: 1."; !strings.Contains(got, want) {
		t.Errorf("got %q, want it to contain %q", got, want)
	}
}
