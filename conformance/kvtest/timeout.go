package kvtest

import (
	"context"
	"errors"
	"fmt"
	"time"

	idemkv "github.com/idem-go/idem/drivers/kv"
)

// requestTimeout limits how long one request may take. A rule's test has no overall limit, because
// a slow backend can still be correct.
const requestTimeout = 5 * time.Minute

// errRequestTimeout replaces whatever a backend returns after requestTimeout passes.
var errRequestTimeout = fmt.Errorf("no response within %v: %w", requestTimeout, context.DeadlineExceeded)

// isTimeout reports whether a request hit either our time limit or the backend client's.
func isTimeout(err error) bool {
	timeout, ok := errors.AsType[interface {
		error
		Timeout() bool
	}](err)
	return ok && timeout.Timeout() || errors.Is(err, context.DeadlineExceeded)
}

// timeLimitedBackend applies requestTimeout to each request.
type timeLimitedBackend struct{ backend idemkv.Backend }

// withRequestTimeout returns the context for one request. Pass the request's error to end, which
// returns the error to report.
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
