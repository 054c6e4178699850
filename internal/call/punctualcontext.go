package call

import (
	"context"
	"time"

	"github.com/idem-go/idem/internal/base/wait"
)

// punctualContext is done as soon as a lookup's deadline has passed. After the process was suspended, an ordinary
// context stays live until its timer fires, which is long enough for net/http to send a request that another
// process already searched for.
type punctualContext struct {
	context.Context //nolint:containedctx // it is a context

	deadline time.Time
	cancel   context.CancelFunc
}

// Done implements [context.Context].
func (c *punctualContext) Done() <-chan struct{} {
	c.endIfOverdue()
	return c.Context.Done()
}

// Err implements [context.Context].
func (c *punctualContext) Err() error {
	c.endIfOverdue()
	return c.Context.Err()
}

// endIfOverdue gives the timer a chance first, so that the error is [context.DeadlineExceeded]. There's no timer
// if the function passed a context that ignores its own deadline.
func (c *punctualContext) endIfOverdue() {
	if !time.Now().Before(c.deadline) && c.Context.Err() == nil {
		wait.Sleep(c.Context, time.Second)
		c.cancel()
	}
}
