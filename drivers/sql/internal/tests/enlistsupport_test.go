package tests_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

// till is a program that commits its own transactions, each of which adds an entry to the bank's
// ledger.
type till struct{ *bank }

var (
	errInterrupted = errors.New("interrupted")
	errRefused     = idem.Permanent(errors.New("refused"))
)

func openTill(t *testing.T, server testenv.Name) till {
	t.Helper()
	return till{openBank(t, server, sql.LevelDefault, "")}
}

func eachTill(t *testing.T, test func(*testing.T, till)) {
	t.Helper()
	allstores.Each(t, allstores.Databases, func(t *testing.T, name testenv.Name) {
		t.Helper()
		test(t, openTill(t, name))
	})
}

// process returns the operation of a new process, which shares nothing with the others but the
// database.
func (x till) process(opts ...idem.OperationOption) *idem.Operation {
	x.t.Helper()
	return x.operation("payments", x.store, idem.AtLeastOnce, append(opts, idem.WithOwnTransaction())...)
}

// inEnlistedTx runs body in a new enlisted transaction, and commits if body succeeds.
func (b *bank) inEnlistedTx(ctx context.Context, body func(context.Context, *sql.Tx) error) error {
	tx, err := b.DB.BeginTx(ctx, &sql.TxOptions{Isolation: b.Level})
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	ctx, err = b.store.Enlist(ctx, tx)
	if err != nil {
		return err
	}
	if err := body(ctx, tx); err != nil {
		return err
	}
	return tx.Commit()
}

func (x till) addEntry(ctx context.Context, tx *sql.Tx) error {
	return testenv.ErrorOf(tx.ExecContext(ctx, "INSERT INTO "+x.Prefix+"_entries VALUES (1, 100)"))
}

func (x till) pay(ctx context.Context) error { return x.inEnlistedTx(ctx, x.addEntry) }

// payThen returns a function that commits a payment and then returns err.
func (x till) payThen(err error) func(context.Context) error {
	return func(ctx context.Context) error { return errors.Join(x.pay(ctx), err) }
}

// rollBack adds an entry, but doesn't commit it.
func (x till) rollBack(ctx context.Context) error {
	return x.inEnlistedTx(ctx, func(ctx context.Context, tx *sql.Tx) error { return errors.Join(x.addEntry(ctx, tx), errInterrupted) })
}

func (x till) mustNotRun(context.Context) error {
	x.t.Error("the function ran again")
	return nil
}

// want calls fn with the key "k", and checks the call's error and how many payments the ledger has
// afterward.
func (x till) want(op *idem.Operation, fn func(context.Context) error, wantErr error, wantPayments int) {
	x.t.Helper()
	if err := idem.Do(x.t.Context(), "k", fn, idem.On(op)); !errors.Is(err, wantErr) {
		x.t.Errorf("got %v, want %v", err, wantErr)
	}
	x.wantPayments(wantPayments)
}

func (x till) wantPayments(want int) {
	x.t.Helper()
	if err := allstores.WantRows(x.store.DB(), x.Prefix+"_entries", want); err != nil {
		x.t.Error(err)
	}
}

func (x till) wantLogged(want int, texts ...string) {
	x.t.Helper()
	if got := x.log.Lines(texts...); len(got) != want {
		x.t.Errorf("got %d lines with %q, want %d in %q", len(got), texts, want, x.log.Lines())
	}
}

// suspend starts a call whose function calls pause at some point. It returns once the function is
// paused and its lease has expired, as if the process had been stopped. resume lets the function
// continue, and returns the call's error.
func (x till) suspend(fn func(ctx context.Context, pause func()) error) (resume func() error) {
	x.t.Helper()
	paused, proceed, result := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	op := x.process(idem.WithLeaseTTL(time.Hour), idem.WithMaxLease(time.Hour)) // it doesn't notice that its lease ended
	go func() {
		result <- idem.Do(x.t.Context(), "k", func(ctx context.Context) error {
			return fn(ctx, func() {
				close(paused)
				<-proceed
			})
		}, idem.On(op))
	}()

	select {
	case <-paused:
	case err := <-result:
		x.t.Fatalf("the function ended before it paused: %v", err)
	}

	// Name the whole primary key, or InnoDB would wait for the mark of an open transaction.
	db := x.store.DB()
	var scope []byte
	testenv.Must(x.t, db.Get(&scope, "SELECT scope FROM "+x.Prefix+" WHERE state = 1"))
	db.MustExec(db.Rebind("UPDATE "+x.Prefix+" SET lease_end = claimed_at - 1 WHERE scope = ? AND id = ?"), scope, []byte("k"))
	return func() error {
		close(proceed)
		return <-result
	}
}

// purgeAfter moves every record and commit mark into the past, and then purges.
func (x till) purgeAfter(passed time.Duration) {
	x.t.Helper()
	x.execute(fmt.Sprintf("UPDATE %s SET claimed_at = claimed_at - %d, lease_end = lease_end - %[2]d, ended_at = ended_at - %[2]d, "+
		"purge_at = purge_at - %[2]d", x.Prefix, passed.Microseconds()))
	testenv.Must(x.t, testenv.ErrorOf(x.store.Purge(x.t.Context(), driver.PurgeParams{Limit: 100})))
}

func (x till) execute(statement string) {
	x.t.Helper()
	testenv.Must(x.t, testenv.ErrorOf(x.DB.ExecContext(context.WithoutCancel(x.t.Context()), statement)))
}
