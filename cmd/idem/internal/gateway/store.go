package gateway

import (
	"context"
	"log/slog"
	"time"

	"github.com/idem-go/idem/driver"
)

// timeoutStore limits how long a client waits for each Claim, Complete, and Release. If the store
// is too slow, it cancels the request's context, so the engine returns and finishes its work in the
// background. A deadline on that context wouldn't do, because it would also count the time spent in
// the service.
type timeoutStore struct {
	driver.Driver

	timeout time.Duration
	logger  *slog.Logger
}

// Unwrap lets [driver.As] find the underlying driver's optional interfaces.
func (s *timeoutStore) Unwrap() driver.Driver { return s.Driver }

// Claim implements [driver.Driver].
func (s *timeoutStore) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	defer s.startTimeoutTimer(ctx).Stop()
	return s.Driver.Claim(ctx, p)
}

// Complete implements [driver.Driver].
func (s *timeoutStore) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	defer s.startTimeoutTimer(ctx).Stop()
	return s.Driver.Complete(ctx, p)
}

// Release implements [driver.Driver].
func (s *timeoutStore) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	defer s.startTimeoutTimer(ctx).Stop()
	return s.Driver.Release(ctx, p)
}

func (s *timeoutStore) startTimeoutTimer(ctx context.Context) *time.Timer {
	return time.AfterFunc(s.timeout, func() {
		if state := requestStateFrom(ctx); state != nil {
			state.logStoreTimeoutOnce.Do(func() { s.logger.ErrorContext(ctx, "store request timed out", "within", s.timeout) })
			state.cancelStoreWait()
		}
	})
}
