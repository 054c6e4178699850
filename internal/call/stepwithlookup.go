package call

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/idem-go/idem/driver"
	api "github.com/idem-go/idem/internal/api"
	"github.com/idem-go/idem/internal/format/identity"
)

// Provider is converted from idem.Provider, which documents its fields.
type Provider struct {
	KeyPurpose   string
	Deduplicates bool
	SearchLag    time.Duration
}

// StepWithLookup is like [Step] for send, but calls find first if an earlier request may have arrived.
func StepWithLookup[T any](
	ctx context.Context, name string, p Provider,
	send func(ctx context.Context, key string) (T, error),
	find func(ctx context.Context, key string) (result T, found bool, err error),
) (none T, _ error) {
	attempt, ok := AttemptOf(ctx)
	if !ok || identity.Blank(name) {
		return runStep[T](ctx, name, nil, lookedUpStep) // returns ErrConfig
	}
	c := attempt.call()
	if err := c.checkLookup(p, send == nil || find == nil); err != nil {
		return none, c.NewError(api.ErrConfig, fmt.Errorf("step %q: %w", name, err))
	}

	runner := stepsOf(attempt.run)
	key := attempt.stepKey(p.KeyPurpose, name)
	lookup := runner.newLookup(ctx, name, key, p)
	body := newStepBody(c, func(ctx context.Context) (T, error) {
		inStep, _ := AttemptOf(ctx)
		inStep.useProviderKey(key)
		ctx, cancel := context.WithDeadline(ctx, lookup.deadline)
		defer cancel()

		mustSearch, err := lookup.mustSearch(ctx)
		if err != nil {
			return none, err
		}
		if mustSearch {
			result, found, err := find(ctx, key)
			switch {
			// A classifier describes the responses to send. It may take a search's 403 for a decline.
			case err != nil && !c.Op.Format.Knows(err):
				return none, runner.cannotTell(name, "its lookup failed: "+messageOf(err))
			case err == nil && found:
				return result, nil
			}
			if err := cmp.Or(lookup.checkSearchIsComplete(), err); err != nil {
				return none, err
			}
		}
		if err := lookup.checkSend(ctx, c.isLate()); err != nil {
			return none, err
		}
		return send(ctx, key)
	})
	err := lookup.run(ctx, body)
	return body.Value, err
}

func (c *Call) checkLookup(p Provider, lacksFunction bool) error {
	_, inspects := driver.As[driver.Inspector](c.Op.Driver)
	switch {
	case !c.isUntilDone():
		return errors.New("StepWithLookup requires a function that was wrapped with UntilDone")
	case lacksFunction:
		return errors.New("send and find must not be nil")
	case identity.Blank(p.KeyPurpose):
		return errors.New(`the Provider's KeyPurpose is blank; use the purpose that the step passed to StepKey, or "provider" for a new step`)
	case p.SearchLag < time.Second:
		return fmt.Errorf("the Provider's SearchLag is %v, but must be at least a second; "+
			"set it to the longest time that a request can take to appear in a search", p.SearchLag)
	case !inspects:
		return fmt.Errorf("StepWithLookup requires a driver.Inspector, which the %s driver is not", c.Op.Caps.Name)
	case c.Config.OwnTransaction:
		return errors.New("steps cannot be used with WithOwnTransaction")
	}
	return nil
}
