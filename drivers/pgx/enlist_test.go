package idempgx_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/idem-go/idem"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	"github.com/idem-go/idem/internal/testenv"
)

var errInterrupted = errors.New("interrupted")

func (s *shop) ownTransactions(t *testing.T) *idem.Operation {
	t.Helper()
	op, err := idem.New("payments", s.store, idem.AtLeastOnce, idem.WithOwnTransaction(), idem.WithLogger(new(testenv.Log).Logger()))
	testenv.Must(t, err)
	return op
}

// writeEnlisted writes an effect in an enlisted transaction, and commits unless then fails.
func (s *shop) writeEnlisted(ctx context.Context, then func(context.Context) error) error {
	return pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
		ctx, err := s.store.Enlist(ctx, tx)
		if err != nil {
			return err
		}
		return errors.Join(write(ctx, tx), then(ctx))
	})
}

func TestEnlistedTransactionCommitsOnce(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	op := s.ownTransactions(t)
	for _, c := range []struct {
		beforeCommit, afterCommit, want error
		effects                         int
	}{
		{beforeCommit: errInterrupted, want: errInterrupted, effects: 0},
		{afterCommit: errInterrupted, want: errInterrupted, effects: 1},
		{want: idem.ErrResultOmitted, effects: 1},
	} {
		err := idem.Do(t.Context(), "key", func(ctx context.Context) error {
			return errors.Join(s.writeEnlisted(ctx, func(context.Context) error { return c.beforeCommit }), c.afterCommit)
		}, idem.On(op))
		if !errors.Is(err, c.want) {
			t.Errorf("got %v, want %v", err, c.want)
		}
		s.wantEffects(t, c.effects)
	}
}

func TestJobOfAnEnlistedTransactionStartsWithoutResume(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	emails, err := idem.New("emails", s.store, idem.AtLeastOnce)
	testenv.Must(t, err)
	sent := 0
	send, err := idem.Later(emails, "send", idem.KeyOf(strings.ToLower), func(context.Context, string) error {
		sent++
		return nil
	})
	testenv.Must(t, err)

	testenv.Must(t, idem.Do(t.Context(), "key", func(ctx context.Context) error {
		return s.writeEnlisted(ctx, func(ctx context.Context) error { return send(ctx, "receipt") })
	}, idem.On(s.ownTransactions(t))))
	testenv.Must(t, emails.Drain(t.Context()))
	if sent != 1 {
		t.Errorf("the job ran %d times, want once", sent)
	}
}

func TestEnlistedTransactionThatIsLeftOpenIsRolledBack(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	var noStore *idempgx.Store
	for _, store := range []*idempgx.Store{s.store, noStore} {
		err := idem.Do(t.Context(), "key", func(ctx context.Context) error {
			tx, err := s.pool.Begin(ctx)
			testenv.Must(t, err)
			return errors.Join(write(ctx, tx), testenv.ErrorOf(store.Enlist(ctx, tx)))
		}, idem.On(s.ownTransactions(t)))
		if !errors.Is(err, idem.ErrConfig) {
			t.Errorf("got %v, want ErrConfig", err)
		}
		s.wantEffects(t, 0) // the pool's only connection is free again
	}

	if ctx, err := noStore.Enlist(t.Context(), nil); err != nil || ctx != t.Context() {
		t.Errorf("outside a call, a nil store returned %v and %v, want the same context", ctx, err)
	}
}
