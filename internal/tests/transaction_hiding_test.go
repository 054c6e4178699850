package tests_test

import (
	"context"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// session is what a client like that of MongoDB keeps in a context.
type session struct{ running bool }

func (s *session) TransactionRunning() bool { return s.running }

type sessionKey struct{}

func withSession(ctx context.Context, s *session) context.Context {
	return context.WithValue(ctx, sessionKey{}, s)
}

func sessionIn(ctx context.Context) *session {
	s, _ := ctx.Value(sessionKey{}).(*session)
	return s
}

// sessionStore is a store of that client.
type sessionStore struct{ driver.Driver }

func (sessionStore) FindTransaction(ctx context.Context) context.Context {
	s := sessionIn(ctx)
	if s == nil {
		return ctx
	}
	ctx = context.WithValue(ctx, driver.TransactionKey{}, s)
	return driver.WithHider(ctx, func(ctx context.Context) context.Context { return withSession(ctx, nil) })
}

func TestFunctionDoesNotSeeATransactionThatItHasNotJoined(t *testing.T) {
	t.Parallel()
	begun := withSession(t.Context(), &session{running: true})
	found := sessionStore{}.FindTransaction(begun)
	check := func(name string) func(context.Context) (int, error) {
		return func(ctx context.Context) (int, error) {
			if got := sessionIn(ctx); got != nil {
				t.Errorf("%s: got the session %v, want none", name, got)
			}
			return 0, nil
		}
	}
	call := func(ctx context.Context, name string, op *idem.Operation) {
		_, err := idem.Execute(ctx, name, check(name), idem.On(op))
		testenv.Must(t, err)
	}

	own := operationOn(t, faults.WithLapsedLeases(sessionStore{stores.Memory(t)}), idem.AtLeastOnce)
	call(begun, "the wrapped store of the client", own)
	testenv.Must(t, idem.Do(t.Context(), "step", func(ctx context.Context) error {
		_, err := idem.Step(withSession(ctx, &session{running: true}), "step", check("a step"))
		return err
	}, idem.On(own)))

	l := newLedger(t)
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce, idem.ExactlyOnce} {
		call(found, g.String()+" on another store", operationOn(t, l, g))
	}

	tx := l.db.MustBegin()
	call(l.Join(found, tx), "joined on another store", operationOn(t, l, idem.ExactlyOnce))
	testenv.Must(t, tx.Rollback())
}

func TestTransactionThatCannotBeHiddenIsReportedOnce(t *testing.T) {
	t.Parallel()
	for s, want := range map[*session]int{nil: 0, {running: false}: 0, {running: true}: 1} {
		got := 0
		op := memoryOperation(t, idem.AtLeastOnce, idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) {
			if n.Kind == idem.NoticeTransaction {
				got++
			}
		}}))

		for _, key := range []string{"first", "second"} {
			testenv.Must(t, idem.Do(withSession(t.Context(), s), key, func(ctx context.Context) error {
				sessionIn(ctx)
				return nil
			}, idem.On(op)))
		}
		if got != want {
			t.Errorf("with the session %+v, got %d notices, want %d", s, got, want)
		}
	}
}
