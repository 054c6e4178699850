package tests_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func wantConfigError(t *testing.T, err error, text string) {
	t.Helper()
	if !errors.Is(err, idem.ErrConfig) || !strings.Contains(fmt.Sprint(err), text) {
		t.Errorf("got %v, want ErrConfig with %q", err, text)
	}
}

func TestOwnTransactionRefusesOptionsThatWouldDefeatIt(t *testing.T) {
	t.Parallel()
	store := allstores.Open(t, testenv.SQLite)
	create := func(d driver.Driver, g idem.Guarantee, opts ...idem.OperationOption) error {
		return testenv.ErrorOf(idem.New("payments", d, g, append(opts, idem.WithOwnTransaction())...))
	}
	reconcile := idem.WithReconcile(func(context.Context, string) (idem.Outcome, error) { return idem.NotRun(), nil })
	op := stores.Operation(t, "payments", store, idem.AtLeastOnce, idem.WithOwnTransaction())
	key, nothing := idem.KeyOf(strings.ToLower), func(context.Context, string) (int, error) { return 0, nil }

	wantConfigError(t, create(store, idem.ExactlyOnce), "requires AtLeastOnce")
	wantConfigError(t, create(store, idem.AtMostOnce), "requires AtLeastOnce")
	wantConfigError(t, create(stores.Memory(t), idem.AtLeastOnce), "memory driver")
	wantConfigError(t, create(store, idem.AtLeastOnce, idem.WithFailOpen()), "WithFailOpen")
	wantConfigError(t, create(store, idem.AtLeastOnce, idem.WithFailurePolicy(idem.PolicyHold)), "PolicyHold")
	wantConfigError(t, create(store, idem.AtLeastOnce, idem.WithFailureRetention(time.Hour)), "WithFailureRetention")
	wantConfigError(t, create(store, idem.AtLeastOnce, reconcile, idem.WithReconcileAfter(0)), "WithReconcile")
	wantConfigError(t, idem.Do(t.Context(), "k", func(context.Context) error { return nil }, idem.On(op), idem.WithFailOpen()), "WithFailOpen")
	wantConfigError(t, testenv.ErrorOf(idem.Wrap(op, "pay", key, nothing, idem.Resumable())), "WithOwnTransaction")
	wantConfigError(t, testenv.ErrorOf(idem.Later(op, "pay", key, func(context.Context, string) error { return nil })), "WithOwnTransaction")
}

func TestFeaturesThatCannotFollowAnOwnTransactionAreRefused(t *testing.T) {
	t.Parallel()
	x, other := openTill(t, testenv.SQLite), openTill(t, testenv.SQLite)
	_, enqueue := x.jobs()
	nothing := func(context.Context) (int, error) { return 0, nil }
	afterCommit := func(ctx context.Context) error {
		return idem.AfterCommit(ctx, func(context.Context) { t.Error("the AfterCommit function ran") })
	}

	for _, c := range []struct {
		advice string
		fn     func(context.Context) error
	}{
		{"steps cannot be used", func(ctx context.Context) error { return testenv.ErrorOf(idem.Step(ctx, "s", nothing)) }},
		{"steps cannot be used", func(ctx context.Context) error { return testenv.ErrorOf(idem.StepOn(ctx, x.payments(), "s", nothing)) }},
		{"after your call to Commit", afterCommit},
		{"after your call to Commit", func(ctx context.Context) error {
			return x.inEnlistedTx(ctx, func(ctx context.Context, _ *sql.Tx) error { return afterCommit(ctx) })
		}},
		{"the context that Enlist returned", func(ctx context.Context) error {
			return x.inEnlistedTx(ctx, func(context.Context, *sql.Tx) error { return enqueue(ctx, "job", nil) })
		}},
		{"the store that the operation uses", other.pay},
	} {
		wantConfigError(t, idem.Do(t.Context(), newID(), c.fn, idem.On(x.process())), c.advice)
	}
	other.wantPayments(0)
}

func TestEnlistIsRefusedWhereItWouldProtectNothing(t *testing.T) {
	t.Parallel()
	x := openTill(t, testenv.SQLite)
	plain := x.operation("plain", x.store, idem.AtLeastOnce)
	wantConfigError(t, idem.Do(t.Context(), "k", x.pay, idem.On(plain)), "idem.WithOwnTransaction")

	saga, err := idem.Wrap(plain, "saga", idem.KeyOf(strings.ToLower), func(ctx context.Context, _ string) (int, error) {
		return idem.Step(ctx, "pay", func(ctx context.Context) (int, error) { return 0, x.pay(ctx) })
	}, idem.Resumable())
	testenv.Must(t, err)
	wantConfigError(t, testenv.ErrorOf(saga(t.Context(), "k")), "StepOn")

	inJob := make(chan error, 1)
	enqueue, err := idem.Later(plain, "pay", idem.KeyOf(strings.ToLower), func(ctx context.Context, _ string) error {
		inJob <- x.pay(ctx)
		return nil
	})
	testenv.Must(t, err)
	testenv.Must(t, enqueue(t.Context(), "job"))
	wantConfigError(t, <-inJob, "StepOn")
	testenv.Must(t, plain.Drain(t.Context()))

	leaked := make(chan context.Context, 1)
	x.want(x.process(), func(ctx context.Context) error {
		leaked <- context.WithoutCancel(ctx)
		return errRefused
	}, errRefused, 0)
	wantConfigError(t, x.pay(<-leaked), "after the function returned")

	x.wantPayments(0)
	x.wantLogged(4, "misused transaction")
}

func TestSecondTransactionDoesNotWaitForeverForTheFirst(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "waiting for Enlist's timeout")
	x := openTill(t, testenv.Postgres)
	x.want(x.process(), func(ctx context.Context) error {
		return x.inEnlistedTx(ctx, func(context.Context, *sql.Tx) error { return x.pay(ctx) })
	}, idem.ErrStore, 0)
	x.wantLogged(1, "misused transaction", "still open", "shared helper")
}
