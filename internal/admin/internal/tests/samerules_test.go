package tests_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// These are the cases in which the library and the tools could reasonably differ. Both must take the
// safer side, except that each has its own retention.

// An operator reads the record of "k", and returns a function that later records it as not run.
type operator func(t *testing.T, op *idem.Operation) (notRun func() error)

var operators = map[string]operator{
	"library": func(t *testing.T, op *idem.Operation) func() error {
		t.Helper()
		seen, _, err := op.Inspect(t.Context(), "k")
		testenv.Must(t, err)
		return func() error { return op.Correct(t.Context(), "k", idem.NotRun(), idem.IfUnchanged(seen)) }
	},
	"tools": func(t *testing.T, op *idem.Operation) func() error {
		t.Helper()
		s := admin.New(op.Driver(), ignore)
		seen := show(t, s, "k")
		return func() error { return s.Correct(t.Context(), seen, admin.FoundNotRun(), why) }
	},
}

func TestNoOneRecordsACommittedKeyAsNotRun(t *testing.T) {
	t.Parallel()
	for name, inspect := range operators {
		for _, afterCommit := range []error{nil, context.DeadlineExceeded} {
			op, store := paymentsWithOwnTransaction(t)
			_ = idem.Do(t.Context(), "k", func(ctx context.Context) error {
				tx := store.DB().MustBegin()
				return errors.Join(testenv.ErrorOf(store.Enlist(ctx, tx)), tx.Commit(), afterCommit)
			}, idem.On(op))
			if err := inspect(t, op)(); err == nil || !strings.Contains(err.Error(), "transaction committed") {
				t.Errorf("%s, after %v: got %v, want a refusal", name, afterCommit, err)
			}
		}
	}
}

func TestNoOneSettlesARunThatEndedAfterTheyLooked(t *testing.T) {
	t.Parallel()
	for name, inspect := range operators {
		synctest.Test(t, func(t *testing.T) {
			d, _ := memory(t)
			slow := claim(t, d, "k", driver.ClaimParams{Lease: time.Second, OnLapse: driver.Uncertain, Guarantee: driver.AtMostOnce})
			time.Sleep(time.Minute)
			notRun := inspect(t, stores.Operation(t, "payments", d, idem.AtMostOnce))
			testenv.Must(t, testenv.ErrorOf(d.Complete(t.Context(), driver.CompleteParams{
				Key: slow.Key, Token: slow.Token, To: driver.StateUncertain, Retention: time.Hour, Format: slow.Format,
			})))
			if err := notRun(); err == nil || !strings.Contains(err.Error(), "changed") {
				t.Errorf("%s: got %v, although the run may have paid after the operator asked the provider", name, err)
			}
		})
	}
}

func TestEveryOutcomeDeletesTheLastErrorAndKeepsItsOwnRetention(t *testing.T) {
	t.Parallel()
	for _, fromGo := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			d, s := memory(t)
			op := stores.Operation(t, "payments", d, idem.AtLeastOnce, idem.WithRetention(72*time.Hour))
			charge, err := idem.Wrap(op, "charge", idem.KeyOf(strings.Clone),
				func(context.Context, string) (string, error) { return "", context.DeadlineExceeded }, idem.UntilDone())
			testenv.Must(t, err)
			_, _ = charge(t.Context(), "k")
			for range 2 { // one run fails, and then Resume gives up
				time.Sleep(13 * time.Hour)
				testenv.Must(t, op.ResumeOnce(t.Context()))
			}
			key := admin.KeyOf(admin.Name{Operation: "payments", Scopes: []string{"charge"}, Key: "k"})
			r, err := s.Show(t.Context(), key)
			if err != nil || r.Status != admin.Unknown || r.LastError == nil {
				t.Fatalf("got %+v and %v, want an unknown outcome with an error", r, err)
			}

			want := 72 * time.Hour
			if fromGo {
				for u, err := range op.Unknown(t.Context()) {
					testenv.Must(t, err)
					testenv.Must(t, testenv.ErrorOf(u.Resolve(t.Context(), idem.Succeeded("ch_1"))))
				}
			} else {
				want = driver.RetainForever
				testenv.Must(t, s.Resolve(t.Context(), r, found(t, `"ch_1"`), why))
			}
			r, _ = s.Show(t.Context(), key)
			if last, err := engine.Inspect(t.Context(), d, engine.LastFailureKey(key)); err != nil || last.Found || r.LifeLeft != want {
				t.Errorf("from Go: %t: got %v, a last error: %t, and the life %v, want none and %v", fromGo, err, last.Found, r.LifeLeft, want)
			}
		})
	}
}
