package tests_test

import (
	"errors"
	"testing"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
)

func TestDeadLetterOfANewerVersionIsNotRequeued(t *testing.T) {
	t.Parallel()
	s := setup(t)
	p := claimOf("x")
	claimed := s.mustClaim(p, driver.DecisionClaimed)
	testenv.Must(t, testenv.ErrorOf(s.Complete(t.Context(), completionOf(p, "failure"))))
	s.db.MustExec("UPDATE idem_records SET format = 2")
	dump := s.dump("x")

	_, err := traits.Of(s.Store).Requeue(t.Context(), driver.ResolveParams{
		Key: p.Key, Fence: claimed.Fence, From: driver.StateCompleted, Action: driver.ResolveNotRun, Retention: driver.RetainForever, Format: 1,
	}, []byte("input"))
	if now := s.dump("x"); !errors.Is(err, driver.ErrNewerFormat) || now != dump {
		t.Errorf("got %v, want ErrNewerFormat; the record was\n%s\nand is now\n%s", err, dump, now)
	}
}
