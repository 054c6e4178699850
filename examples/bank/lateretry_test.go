package main

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/examples/bank/db"
	"github.com/idem-go/idem/internal/testenv"
)

const lateRetry = 3 * 24 * time.Hour

func bankWithProvider(d database, pay func(context.Context, string, order) error) *bank {
	return newBank(d.store, outside{
		pay:    pay,
		send:   func(context.Context, string, db.Transfer) error { return nil },
		forget: func(context.Context, string) {},
	})
}

// If Resume came first, it would give up on the payout by itself.
func TestLateRetryDoesNotPayOutAgainBeforeResumeStarts(t *testing.T) {
	t.Parallel()
	d := newDatabase(t)
	errTimeout := errors.New("the provider did not respond")
	payments := 0
	// The provider has forgotten the key by the time of the retry, so it pays for every request.
	b := bankWithProvider(d, func(context.Context, string, order) error {
		payments++
		return errTimeout
	})

	for _, want := range []error{errTimeout, idem.ErrOutcomeUnknown} {
		if _, err := b.payOutOnce(t.Context(), payout{From: "ada", Key: "k", Order: order{To: "DE02", Cents: 1}}); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
		d.setClockAhead(t, lateRetry)
	}
	if payments != 1 {
		t.Errorf("the provider made %d payments, want 1", payments)
	}
}

func TestLateRetryDoesNotTransferAgain(t *testing.T) {
	t.Parallel()
	d := newDatabase(t)
	b := bankWithProvider(d, nil)

	for range 2 {
		w := httptest.NewRecorder()
		b.routes(nil).ServeHTTP(w, request(t.Context(), testenv.Nobody+"/transfers", "k", "bob"))
		if w.Code != http.StatusCreated {
			t.Errorf("got the status %d, want 201", w.Code)
		}
		testenv.Must(t, b.events.Drain(t.Context()))
		d.setClockAhead(t, lateRetry)
	}
	testenv.Must(t, d.audit(t.Context(), 1, 0))
}
