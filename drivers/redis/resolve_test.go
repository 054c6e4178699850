package idemredis_test

import (
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

func TestResolvingACallThatNeverBeganCountsNoAttempt(t *testing.T) {
	t.Parallel()
	s := setup(t)
	p := atMostOnceOf("never began")
	fence := s.mustClaim(p, driver.DecisionClaimed).Fence
	_, err := s.Complete(t.Context(), driver.CompleteParams{
		Key: p.Key, Token: p.Token, To: driver.StateUncertain, NotBegun: true, Retention: time.Hour, Format: p.Format,
	})
	testenv.Must(t, err)

	for _, from := range []driver.State{driver.StateUncertain, driver.StateCompleted} {
		resolved, err := s.Resolve(t.Context(), driver.ResolveParams{
			Key: p.Key, Fence: fence, From: from, Action: driver.ResolveCompleted, Outcome: []byte("paid"), Retention: time.Hour, Format: p.Format,
		})
		testenv.Must(t, err)
		if got := s.mustClaim(atMostOnceOf(p.Key.ID), driver.DecisionCompleted).Attempt; !resolved.Applied || got != 0 {
			t.Errorf("resolving from %v: got applied %v and attempt %d, want true and 0", from, resolved.Applied, got)
		}
	}
}

func TestDiscardDeletesOnlyACorruptRecord(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.write(key("corrupt"), []byte("idem\x01"))
	if res := b.mustResolve(key("corrupt"), 0, driver.ResolveDiscard); !res.Applied || b.read(key("corrupt")) != nil {
		t.Errorf("got %+v and the record %q, want it deleted", res, b.read(key("corrupt")))
	}

	fence := b.claimAndFinish(atMostOnceOf("unknown"), driver.StateUncertain, time.Hour)
	want := driver.ResolveResult{State: driver.StateUncertain, Fence: fence}
	if got := b.mustResolve(key("unknown"), fence, driver.ResolveDiscard); got != want {
		t.Errorf("got %+v for a healthy record, want %+v", got, want)
	}
}
