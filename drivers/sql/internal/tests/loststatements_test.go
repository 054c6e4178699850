package tests_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// payer pays orders in each of the ways that a program can. A payment adds one effect, and returns
// the order's ID.
type payer struct {
	store  *testStore
	direct *sqlx.DB // stands for a provider

	leased, transactional, enlisting *idem.Operation
}

func newPayer(t *testing.T, store, direct *testStore) *payer {
	t.Helper()
	return &payer{
		store: store, direct: direct.db,
		leased:        stores.Operation(t, "leased", store.Store, idem.AtLeastOnce),
		transactional: stores.Operation(t, "transactional", store.Store, idem.ExactlyOnce),
		enlisting:     stores.Operation(t, "enlisting", store.Store, idem.AtLeastOnce, idem.WithOwnTransaction()),
	}
}

// record adds the order's effect. Its statement has no parameters, so the client doesn't prepare
// it, and it can't be lost.
func (p *payer) record(ctx context.Context, to sqlx.ExecerContext, order string) (string, error) {
	_, err := to.ExecContext(ctx, "INSERT INTO "+p.store.table+"_effects (id) VALUES ('"+order+"')")
	return order, err
}

func (p *payer) payWithLease(ctx context.Context, order string) (string, error) {
	return idem.Execute(ctx, order, func(ctx context.Context) (string, error) { return p.record(ctx, p.direct, order) }, idem.On(p.leased))
}

// payInStep fails once after its step, so that the second run depends on the step's record.
func (p *payer) payInStep(ctx context.Context, order string) (paid string, err error) {
	for _, failure := range []error{idem.Transient(context.DeadlineExceeded), nil} {
		paid, err = idem.Execute(ctx, order, func(ctx context.Context) (string, error) {
			paid, err := idem.Step(ctx, "pay", func(ctx context.Context) (string, error) { return p.record(ctx, p.direct, order) })
			if err != nil {
				return "", err
			}
			return paid, failure
		}, idem.On(p.leased))
	}
	return paid, err
}

func (p *payer) payInTransaction(ctx context.Context, order string) (string, error) {
	pay := idemsql.InTx(func(ctx context.Context, tx *sqlx.Tx) (string, error) { return p.record(ctx, tx, order) })
	return idem.Execute(ctx, order, pay, idem.On(p.transactional))
}

func (p *payer) payInNestedTransaction(ctx context.Context, order string) (string, error) {
	pay := func(ctx context.Context) (string, error) { return p.payInTransaction(ctx, order) }
	return idem.Execute(ctx, "checkout of "+order, pay, idem.On(p.transactional))
}

func (p *payer) payWithLeaseInsideTransaction(ctx context.Context, order string) (string, error) {
	pay := func(ctx context.Context) (string, error) { return p.payWithLease(ctx, order) }
	return idem.Execute(ctx, "checkout of "+order, pay, idem.On(p.transactional))
}

func (p *payer) payInJoinedTransaction(ctx context.Context, order string) (string, error) {
	tx := p.store.db.MustBegin()
	defer func() { _ = tx.Rollback() }()
	paid, err := p.payInTransaction(p.store.Join(ctx, tx), order)
	if err != nil {
		return "", err
	}
	return paid, tx.Commit()
}

func (p *payer) payInEnlistedTransaction(ctx context.Context, order string) (string, error) {
	return idem.Execute(ctx, order, func(ctx context.Context) (string, error) {
		tx := p.store.db.MustBegin()
		defer func() { _ = tx.Rollback() }()
		if _, err := p.store.Enlist(ctx, tx); err != nil {
			return "", err
		}
		if _, err := p.record(ctx, tx, order); err != nil {
			return "", err
		}
		return order, tx.Commit()
	}, idem.On(p.enlisting))
}

func TestCallPaysOnceWhicheverRequestItsStatementsAreLostBefore(t *testing.T) {
	t.Parallel()
	restart := func(t *testing.T, f *forgetfulStore) { t.Helper(); f.restart(t) }
	restartWithSweeps := func(t *testing.T, f *forgetfulStore) { t.Helper(); f.restart(t, idemsql.WithSweep(1)) }
	for name, c := range map[string]struct {
		restart func(*testing.T, *forgetfulStore)
		pay     func(*payer, context.Context, string) (string, error)
	}{
		"leased":      {restart, (*payer).payWithLease},
		"step":        {restart, (*payer).payInStep},
		"transaction": {restart, (*payer).payInTransaction},
		"nested":      {restart, (*payer).payInNestedTransaction},
		"joined":      {restart, (*payer).payInJoinedTransaction},
		"enlisted":    {restart, (*payer).payInEnlistedTransaction},
		"sweep":       {restartWithSweeps, (*payer).payWithLease},
		"batch":       {restartWithBatches, (*payer).payWithLease},
		"second pool": {restartWithSecondPool, (*payer).payWithLeaseInsideTransaction},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onForgetfulStores(t, func(t *testing.T, f *forgetfulStore) {
				t.Helper()
				otherProcess := newPayer(t, f.direct, f.direct)
				for request := int32(1); !t.Failed(); request++ {
					c.restart(t, f)
					p, order := newPayer(t, f.testStore, f.direct), fmt.Sprint("order ", request)
					testenv.Must(t, testenv.ErrorOf(c.pay(p, t.Context(), "before "+order)))

					f.requestsUntilLoss.Store(request)
					paid, err := c.pay(p, t.Context(), order)
					wasLost := f.requestsUntilLoss.Swap(0) <= 0
					replayed, retryErr := c.pay(otherProcess, t.Context(), order)
					if n := f.direct.count(order); n != 1 || paid != order || replayed != order || err != nil || retryErr != nil {
						t.Errorf("loss before request %d: paid %d times; the call returned %q, %v; its retry returned %q, %v",
							request, n, paid, err, replayed, retryErr)
					}
					if !wasLost {
						return
					}
				}
			})
		})
	}
}

// Don't report a conflict here, because a rerun would commit only what the first run left of a
// reader.
func TestTransactionCommitsIfItsStatementsAreLostWhileTheFunctionRuns(t *testing.T) {
	t.Parallel()
	onForgetfulStores(t, func(t *testing.T, f *forgetfulStore) {
		t.Helper()
		testenv.Must(t, testenv.ErrorOf(f.transact(t.Context(), claimOf("before"), f.write("before"))))
		before := f.lockReleases.Load()
		_, err := f.transact(t.Context(), claimOf("during"), func(ctx context.Context) error {
			defer f.loseStatements()
			return f.write("during")(ctx)
		})
		testenv.Must(t, err)
		f.mustClaim(claimOf("during"), driver.DecisionCompleted)
		if f.lockReleases.Load() == before {
			t.Error("the call returned without releasing its key's lock")
		}
	})
}

func TestApplicationsLostStatementIsTransientUnlessItsSQLNamesIt(t *testing.T) {
	t.Parallel()
	onForgetfulStores(t, func(t *testing.T, f *forgetfulStore) {
		t.Helper()
		own, err := f.db.PrepareContext(t.Context(), "DO 1")
		testenv.Must(t, err)
		defer own.Close()
		testenv.Must(t, testenv.ErrorOf(own.ExecContext(t.Context())))
		f.loseStatements()

		op := stores.Operation(t, "payments", stores.Memory(t), idem.AtLeastOnce)
		for err, want := range map[error]bool{
			testenv.ErrorOf(own.ExecContext(t.Context())):                                true,
			testenv.ErrorOf(f.db.ExecContext(t.Context(), "EXECUTE missing")):            false,
			testenv.ErrorOf(f.db.ExecContext(t.Context(), "DEALLOCATE PREPARE missing")): false,
		} {
			if got := core.Of(op).Classifier().IsKnownTransient(err); got != want {
				t.Errorf("%v counts as an outage: %v, want %v", err, got, want)
			}
		}
	})
}
