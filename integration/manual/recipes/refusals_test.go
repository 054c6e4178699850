package recipes_test

// This file follows the advice to return a refusal as part of an ExactlyOnce function's result.

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

type (
	plainTransfer     struct{ ID string }
	refusableTransfer struct {
		ID      string
		Refused bool
	}
	approvableTransfer struct {
		ID       string
		Approved bool
	}
)

// transferAs runs a version of a function whose result type keeps its stored name.
func transferAs[T any](p *process, key string, transfer func(context.Context) (T, error)) (T, error) {
	transfers := p.op("transfers", idem.ExactlyOnce, idem.WithRetention(30*day), idem.WithTypeName[T]("transfer"))
	return idem.Execute(p.ctx, key, transfer, idem.On(transfers))
}

// bookingAndReturning is a function that writes to the ledger and then returns result and failure.
func bookingAndReturning[T any](result T, failure error) func(context.Context) (T, error) {
	return func(ctx context.Context) (T, error) { return result, errors.Join(book(ctx, "transfer"), failure) }
}

func refuseTransfer(ctx context.Context) (refusableTransfer, error) {
	if _, ok := idemsql.Tx(ctx); !ok {
		return refusableTransfer{}, errors.New("the context has no transaction")
	}
	return refusableTransfer{Refused: true}, nil
}

func TestRefusalNeedsAFieldWhoseZeroValueMeansSuccess(t *testing.T) {
	t.Parallel()
	soonAndDaysLater(t, func(t *testing.T, s *shop, pause time.Duration) {
		t.Helper()
		p := s.start()
		must(transferAs(p, "paid", bookingAndReturning(plainTransfer{ID: "t1"}, nil)))
		_, err := transferAs(p, "refused", bookingAndReturning(plainTransfer{}, errDeclined))
		expect(t, "the old version's refusal", err, errDeclined)
		s.passAndPurge(pause)

		approve := bookingAndReturning(approvableTransfer{Approved: true}, nil)
		expect(t, "a paid transfer is approved", must(transferAs(p, "paid", approve)).Approved, false)
		expect(t, "a paid transfer is refused", must(transferAs(p, "paid", refuseTransfer)).Refused, false)

		must(transferAs(p, "refused", refuseTransfer))
		afterADeposit := bookingAndReturning(refusableTransfer{ID: "t2"}, nil)
		expect(t, "the refusal is final", must(transferAs(p, "refused", afterADeposit)).Refused, true)
		expect(t, "ledger", s.ledger(), "transfer")
	})
}

func TestVersionWithoutTheFieldReplaysARefusalAsASuccess(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	p := s.start()
	must(transferAs(p, "refused", refuseTransfer))

	testenv.Must(t, testenv.ErrorOf(transferAs(p, "refused", bookingAndReturning(plainTransfer{ID: "t1"}, nil))))
	expect(t, "ledger", s.ledger(), "")
}

func TestNewResultTypeForRefusalsCannotReadEarlierResults(t *testing.T) {
	t.Parallel()
	soonAndDaysLater(t, func(t *testing.T, s *shop, pause time.Duration) {
		t.Helper()
		p := s.start()
		transfers := idem.On(p.op("transfers", idem.ExactlyOnce, idem.WithRetention(30*day)))
		must(idem.Execute(p.ctx, "paid", bookingAndReturning("t1", nil), transfers))
		s.passAndPurge(pause)

		_, err := idem.Execute(p.ctx, "paid", bookingAndReturning(refusableTransfer{ID: "t1"}, nil), transfers)
		expect(t, "the result is unreadable", errors.Is(err, idem.ErrUnreadable), true)
		expect(t, "ledger", s.ledger(), "transfer")
	})
}
