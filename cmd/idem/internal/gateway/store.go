package gateway

import (
	"context"
	"log/slog"
	"time"

	"github.com/idem-go/idem/driver"
)

// timedStore limits how long a client waits for the store. If the store does not respond in time, timedStore cancels the
// client's request. The engine then returns, and finishes its work in the background. A deadline for the whole request
// would also count the time that the service needs.
type timedStore struct {
	driver.Driver

	timeout time.Duration
	logger  *slog.Logger
}

// Unwrap returns the driver, so that [driver.As] finds its optional interfaces.
func (s *timedStore) Unwrap() driver.Driver { return s.Driver }

// Claim implements [driver.Driver].
func (s *timedStore) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	defer s.startTimeoutTimer(ctx).Stop()
	return s.Driver.Claim(ctx, p)
}

// Complete implements [driver.Driver].
func (s *timedStore) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	defer s.startTimeoutTimer(ctx).Stop()
	return s.Driver.Complete(ctx, p)
}

// Release implements [driver.Driver].
func (s *timedStore) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	defer s.startTimeoutTimer(ctx).Stop()
	return s.Driver.Release(ctx, p)
}

func (s *timedStore) startTimeoutTimer(ctx context.Context) *time.Timer {
	return time.AfterFunc(s.timeout, func() {
		if call := callOf(ctx); call != nil {
			call.timedOut.Do(func() { s.logger.ErrorContext(ctx, "the store did not answer", "within", s.timeout) })
			call.cancel()
		}
	})
}
