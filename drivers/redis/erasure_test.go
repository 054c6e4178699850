package idemredis_test

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

func TestErasureLeavesAnUncertainKeyAndItsStepsDuringTheTombstone(t *testing.T) {
	t.Parallel()
	h := setup(t).historyOf(claimOf("pay-1"))
	generation := h.claim().Generation
	testenv.Must(t, testenv.ErrorOf(h.Complete(t.Context(), h.claimStep(h.params, generation))))
	h.complete(driver.CompleteParams{To: driver.StateUncertain, Retention: untilNextRequest, Tombstone: time.Hour})

	h.resolve(driver.ResolveParams{Action: driver.ResolveErase})
	h.mustClaim(claimOf("pay-1"), driver.DecisionExpired)
	if res, err := h.Steps(t.Context(), driver.StepsParams{Key: h.params.Key, Generation: generation}); err != nil || len(res.Steps) != 1 {
		t.Errorf("got %+v and %v, want one step", res.Steps, err)
	}
}

func TestPurgeDoesNotCountAnOutcomeThatWasAlreadyErased(t *testing.T) {
	t.Parallel()
	h := setup(t).historyOf(claimOf("pay-1"))
	h.claim()
	h.completeAsExpired(h.params)
	h.resolve(driver.ResolveParams{Action: driver.ResolveErase})
	if res, err := h.Purge(t.Context(), driver.PurgeParams{Limit: 10}); err != nil || res.Erased != 0 {
		t.Errorf("got %+v and %v, want nothing erased", res, err)
	}
}

func TestOperatorCannotEraseAnOutcomeOfANewerFormat(t *testing.T) {
	t.Parallel()
	b, p := setup(t), claimOf("pay-1")
	p.Format = 2
	b.mustClaim(p, driver.DecisionClaimed)
	b.completeAsExpired(p)

	_, err := b.Resolve(t.Context(), driver.ResolveParams{Key: p.Key, Action: driver.ResolveErase, Format: 1})
	if record := b.read(p.Key); !errors.Is(err, driver.ErrNewerFormat) || !bytes.HasSuffix(record, []byte("paid")) {
		t.Errorf("got %v and the record %q, want ErrNewerFormat and no change", err, record)
	}
}
