package tests_test

import (
	"context"
	"testing"
	"time"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

// These tests check the lifetimes in docs/reference/guarantees.md that need a SQL store. The others
// are in internal/tests.

// aroundLimit runs test on SQLite, with an age shortly before the limit and with one shortly after
// it. The database's clock keeps running, so the first leaves time for a slow machine.
func aroundLimit(t *testing.T, name string, limit time.Duration, test func(x till, age time.Duration, expired bool)) {
	t.Helper()
	for _, age := range []time.Duration{limit - 10*time.Minute, limit + time.Second} {
		t.Run(name+" after "+age.String(), func(t *testing.T) {
			t.Parallel()
			test(openTill(t, testenv.SQLite), age, age > limit)
		})
	}
}

// wantSecondPaymentOnlyIf retries a call that committed without a result.
func (x till) wantSecondPaymentOnlyIf(expired bool, op *idem.Operation) {
	x.t.Helper()
	if expired {
		x.want(op, x.pay, nil, 2)
	} else {
		x.want(op, x.pay, idem.ErrResultOmitted, 1)
	}
}

func TestEnlistedCommitWithoutAResultLastsForTheRetention(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		limit time.Duration
		opts  []idem.OperationOption
	}{
		"default":         {day, nil},
		"short retention": {day, []idem.OperationOption{idem.WithRetention(time.Hour)}},
		"long retention":  {7 * day, []idem.OperationOption{idem.WithRetention(7 * day)}},
		"tombstone":       {8 * day, []idem.OperationOption{idem.WithTombstone(7 * day)}},
	} {
		aroundLimit(t, name, c.limit, func(x till, age time.Duration, expired bool) {
			op := x.process(c.opts...)
			x.want(op, x.payThen(errInterrupted), errInterrupted, 1)

			x.purgeAfter(age)
			x.wantSecondPaymentOnlyIf(expired, op)
		})
	}
}

func TestEnlistedCommitThatARetryFoundLastsAsLongAsAResult(t *testing.T) {
	t.Parallel()
	aroundLimit(t, "retry", time.Hour, func(x till, age time.Duration, expired bool) {
		op := x.process(idem.WithRetention(time.Hour))
		x.want(op, x.payThen(errInterrupted), errInterrupted, 1)
		x.want(op, x.pay, idem.ErrResultOmitted, 1)

		x.purgeAfter(age)
		x.wantSecondPaymentOnlyIf(expired, op)
	})
}

func TestCommitMarkLastsADayEvenIfItsResultExpires(t *testing.T) {
	t.Parallel()
	aroundLimit(t, "purge", 24*time.Hour, func(x till, age time.Duration, expired bool) {
		x.want(x.process(idem.WithRetention(time.Hour)), x.pay, nil, 1)

		x.purgeAfter(age)
		marks := 1
		if expired {
			marks = 0
		}
		testenv.Must(x.t, allstores.WantRows(x.store.DB(), x.Prefix, marks))
	})
}

func TestUnknownOutcomeExpiresIfAFunctionCommitsIdemsTransactionAndCrashes(t *testing.T) {
	t.Parallel()
	x := openTill(t, testenv.Postgres)
	otherProcess := x.operation("payments", x.newStore(), idem.ExactlyOnce)
	pay := func(ctx context.Context) error {
		tx, _ := idemsql.Tx(ctx)
		return x.addEntry(ctx, tx.Tx)
	}
	_ = idem.Do(t.Context(), "k", func(ctx context.Context) error {
		testenv.Must(t, pay(ctx))
		tx, _ := idemsql.Tx(ctx)
		testenv.Must(t, tx.Commit())

		// Until this function returns, other processes see what a crash would leave behind.
		x.purgeAfter(25*time.Hour - 10*time.Minute)
		x.want(otherProcess, pay, idem.ErrOutcomeUnknown, 1)
		x.purgeAfter(11 * time.Minute)
		x.want(otherProcess, pay, nil, 2)
		return nil
	}, idem.On(x.payments()))
	x.wantPayments(2)
}
