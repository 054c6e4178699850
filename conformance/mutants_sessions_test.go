package conformance

import (
	"context"
	"errors"
	"testing"

	"github.com/idem-go/idem/driver"
)

var sessionFaults = []fault{
	sessions{noHider: true}.fault("leaves its session in a hidden context"),
	sessions{hidesAll: true}.fault("hides the sessions of other transactions"),
	sessions{findsNothing: true}.fault("doesn't find the application's transaction"),
	sessions{noHiderIfFound: true}.fault("can't hide the application's transaction"),
	sessions{forgetsFailures: true}.fault("commits after a joined call fails, despite having no savepoints"),
}

func TestDriverWithSessionsAndWithoutSavepointsPasses(t *testing.T) {
	t.Parallel()
	if failed := (sessions{}).fault("").breaks(t); len(failed) > 0 {
		t.Errorf("got the failing cases %v, want none", failed)
	}
}

// sessions makes a mutant behave like MongoDB: it has no savepoints, and its client finds the
// transaction under sessionKey. Each field breaks one rule.
type sessions struct {
	noHider         bool
	hidesAll        bool
	findsNothing    bool
	noHiderIfFound  bool
	forgetsFailures bool
}

type sessionKey struct{}

type session struct {
	tx      any   // the value of driver.TransactionKey
	failure error // why the transaction cannot be committed
}

func (f sessions) fault(name string) fault {
	return fault{
		name:     name,
		caps:     func(c *driver.Capabilities) { c.NoSavepoints = true },
		harness:  func(h *Harness) { h.InTransaction = inSession },
		transact: f.transact,
		find:     f.find,
		effect:   writeInSession,
	}
}

func inSession(ctx context.Context, fn func(context.Context) error) error {
	d, _ := DriverFrom(ctx)
	p := driver.TransactParams{Claim: exactlyOnceClaim(newID())}
	_, err := d.(*mutant).Store.Transact(ctx, p, func(tx context.Context, _ driver.ClaimResult) (driver.CompleteParams, error) {
		s := &session{tx: tx.Value(driver.TransactionKey{})}
		return completeParams(p.Claim), fn(context.WithValue(ctx, sessionKey{}, s))
	})
	return err
}

func writeInSession(m *mutant, ctx context.Context, id string) error {
	if s, ok := ctx.Value(sessionKey{}).(*session); ok {
		return m.Effect(context.WithValue(ctx, driver.TransactionKey{}, s.tx), id)
	}
	m.commit(id)
	return nil
}

func (f sessions) withHider(ctx context.Context, s *session) context.Context {
	return driver.WithHider(ctx, func(ctx context.Context) context.Context {
		if ctx.Value(sessionKey{}) != s && !f.hidesAll {
			return ctx
		}
		return context.WithValue(ctx, sessionKey{}, nil)
	})
}

func (f sessions) find(ctx context.Context) context.Context {
	s, ok := ctx.Value(sessionKey{}).(*session)
	if !ok || f.findsNothing {
		return ctx
	}
	if !f.noHiderIfFound {
		ctx = f.withHider(ctx, s)
	}
	return context.WithValue(ctx, driver.TransactionKey{}, s.tx)
}

func (f sessions) transact(_ *mutant, ctx context.Context, p driver.TransactParams, fn driver.TransactFunc, next transactFunc) (driver.TransactResult, error) {
	if ctx.Value(driver.TransactionKey{}) != nil {
		return ctx.Value(sessionKey{}).(*session).join(ctx, p, fn, next)
	}
	return next(ctx, p, func(ctx context.Context, c driver.ClaimResult) (driver.CompleteParams, error) {
		s := &session{tx: ctx.Value(driver.TransactionKey{})}
		if !f.noHider {
			ctx = f.withHider(ctx, s)
		}
		done, err := fn(context.WithValue(ctx, sessionKey{}, s), c)
		if err == nil && !f.forgetsFailures {
			err = s.failure
		}
		return done, err
	})
}

func (s *session) join(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc, next transactFunc) (driver.TransactResult, error) {
	earlier := s.failure
	s.failure = errors.New("a joined call has panicked")

	res, err := next(ctx, p, fn)
	if res.Claim.Decision == driver.DecisionInFlight {
		err = driver.ErrConflict
	}
	s.failure = errors.Join(earlier, err)
	return res, err
}
