package kvtest

import (
	"context"
	"errors"
	"fmt"
	"time"

	idemkv "github.com/idem-go/idem/drivers/kv"
	"github.com/idem-go/idem/internal/errs"
)

// requestTimeout limits how long one request may take. The test of a rule has no limit, because a slow backend can be correct.
const requestTimeout = 5 * time.Minute

// errRequestTimeout replaces whatever a backend returns after its time has run out.
var errRequestTimeout = fmt.Errorf("no response within %v: %w", requestTimeout, context.DeadlineExceeded)

// isTimeout reports whether a request has reached our time limit, or that of the backend's client.
func isTimeout(err error) bool {
	timeout, ok := errs.As[interface {
		error
		Timeout() bool
	}](err)
	return ok && timeout.Timeout() || errors.Is(err, context.DeadlineExceeded)
}

// timeLimitedBackend gives each request to a backend a time limit.
type timeLimitedBackend struct{ backend idemkv.Backend }

// withRequestTimeout returns the context for a request. end takes the error of the request, and returns the one to report.
func withRequestTimeout(ctx context.Context) (_ context.Context, end func(error) error) {
	ctx, cancel := context.WithTimeoutCause(ctx, requestTimeout, errRequestTimeout)
	return ctx, func(err error) error {
		defer cancel()
		if errors.Is(context.Cause(ctx), errRequestTimeout) {
			return errRequestTimeout
		}
		return err
	}
}

func (p timeLimitedBackend) Get(ctx context.Context, key string) ([]byte, string, error) {
	ctx, end := withRequestTimeout(ctx)
	value, revision, err := p.backend.Get(ctx, key)
	return value, revision, end(err)
}

func (p timeLimitedBackend) Put(ctx context.Context, key string, value []byte, revision string) (string, bool, error) {
	ctx, end := withRequestTimeout(ctx)
	newRevision, written, err := p.backend.Put(ctx, key, value, revision)
	return newRevision, written, end(err)
}

func (p timeLimitedBackend) Delete(ctx context.Context, key, revision string) (bool, error) {
	ctx, end := withRequestTimeout(ctx)
	deleted, err := p.backend.Delete(ctx, key, revision)
	return deleted, end(err)
}

func (p timeLimitedBackend) Scan(ctx context.Context, folder, after string, most int) ([]string, error) {
	ctx, end := withRequestTimeout(ctx)
	keys, err := p.backend.Scan(ctx, folder, after, most)
	return keys, end(err)
}
