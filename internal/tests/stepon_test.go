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
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// losesSteps is a store that does not record steps while lossy is set, as if the process had died
// before that.
type losesSteps struct {
	*spy.Driver

	lossy bool
	keep  time.Duration // how long the store would keep the last claim after its lease
}

func (s *losesSteps) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	s.keep = p.Retention
	return s.Driver.Claim(ctx, p)
}

func (s *losesSteps) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	if s.lossy && strings.HasSuffix(p.Key.Scope, "0:,") {
		_, err := s.Release(ctx, driver.ReleaseParams{Key: p.Key, Token: p.Token, Keep: s.keep})
		return driver.CompleteResult{}, errors.Join(err, driver.ErrLost)
	}
	return s.Driver.Complete(ctx, p)
}

func TestBookingIsNotRepeatedIfItsStepWasNotRecorded(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.Databases, func(t *testing.T, name testenv.Name) {
		t.Helper()
		payments := operationOn(t, &losesSteps{Driver: spy.New(t), lossy: true}, idem.AtLeastOnce)
		bookings, runs := stores.Operation(t, "bookings", allstores.Open(t, name), idem.ExactlyOnce), 0
		testenv.Must(t, twice(t, payments, func(ctx context.Context, _ bool) error {
			for i, step := range []string{"reserve", "book"} {
				got, err := idem.StepOn(ctx, bookings, step, func(context.Context) (int, error) { runs++; return runs, nil })
				if got != i+1 || err != nil {
					t.Errorf("%s returned %d, %v, want %d", step, got, err, i+1)
				}
			}
			return nil
		}))
	})
}

// inMemoryTransactions gives the memory store, which follows the clock of package synctest,
// transactions that hold one record.
type inMemoryTransactions struct{ *spy.Driver }

func (s inMemoryTransactions) Capabilities() driver.Capabilities {
	caps := s.Driver.Capabilities()
	caps.Guarantees = driver.GuaranteeSet(idem.ExactlyOnce)
	return caps
}

func (s inMemoryTransactions) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (res driver.TransactResult, err error) {
	p.Claim.Guarantee = idem.AtLeastOnce
	if res.Claim, err = s.Claim(ctx, p.Claim); err != nil || res.Claim.Decision != driver.DecisionClaimed {
		return res, err
	}
	outcome, err := fn(ctx, res.Claim)
	if err != nil {
		_, _ = s.Release(ctx, driver.ReleaseParams{Key: p.Claim.Key, Token: p.Claim.Token})
		return res, err
	}
	res.Complete, err = s.Complete(ctx, outcome)
	return res, err
}

func TestBookingIsNeverRepeatedHoweverLongItsKeyRuns(t *testing.T) {
	t.Parallel()
	for _, lossy := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			payments := operationOn(t, &losesSteps{Driver: spy.New(t), lossy: lossy}, idem.AtLeastOnce)
			bookings, runs := stores.Operation(t, "bookings", inMemoryTransactions{spy.New(t)}, idem.ExactlyOnce), 0
			var err error
			for range 10 {
				err = idem.Do(t.Context(), "k", func(ctx context.Context) error {
					_, err := idem.StepOn(ctx, bookings, "book", func(context.Context) (int, error) { runs++; return runs, nil })
					return errors.Join(err, context.DeadlineExceeded)
				}, idem.On(payments))
				time.Sleep(23 * time.Hour)
			}

			if runs != 1 || errors.Is(err, idem.ErrOutcomeUnknown) != lossy {
				t.Errorf("step lost: %v: got %d bookings and %v, want one booking", lossy, runs, err)
			}
		})
	}
}

func TestStepOnNeedsATransaction(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce)
	wantError(t, idem.Do(t.Context(), "k", func(ctx context.Context) error {
		wantError(t, testenv.ErrorOf(idem.StepOn(ctx, nil, "book", book)), idem.ErrConfig)
		wantError(t, testenv.ErrorOf(idem.StepOn[int](ctx, newBookkeeper(t).op, "book", nil)), idem.ErrConfig)
		_, err := idem.StepOn(ctx, op, "book", func(context.Context) (int, error) { return 1, nil })
		return err
	}, idem.On(op)), idem.ErrConfig)
}

func TestMismatchOfACallInsideAStepIsNotBlamedOnTheOuterRequest(t *testing.T) {
	t.Parallel()
	vouchers := stores.Operation(t, "vouchers", stores.Memory(t), idem.AtLeastOnce)
	redeem := func(ctx context.Context, customer string) (int, error) {
		return idem.Execute(ctx, "voucher-1", func(context.Context) (int, error) { return 1, nil }, idem.On(vouchers), idem.WithFingerprint(customer))
	}
	testenv.Must(t, testenv.ErrorOf(redeem(t.Context(), "ann")))

	bookings := stores.Operation(t, "bookings", newLedger(t), idem.ExactlyOnce)
	_, err := idem.Execute(t.Context(), "order-7", func(ctx context.Context) (int, error) {
		return idem.StepOn(ctx, bookings, "book", func(ctx context.Context) (int, error) { return redeem(ctx, "bob") })
	}, idem.On(memoryOperation(t, idem.AtLeastOnce)))
	if e := idemError(t, err, idem.ErrMismatch); e.Key != "voucher-1" {
		t.Errorf("got %v, want the voucher's mismatch", err)
	}
}
