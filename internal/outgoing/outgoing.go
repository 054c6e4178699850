// Package outgoing chooses the key that idem's clients send with a request that has none.
package outgoing

import (
	"context"
	"crypto/rand"

	"github.com/idem-go/idem/internal/engine"
)

// Source is the task of a run.
type Source interface {
	// OutgoingKey returns the key for a request that the run makes with ctx, or "" if the purpose is
	// blank. It returns an error if the request must not be sent with a random key.
	OutgoingKey(ctx context.Context, purpose string) (string, error)
}

type purposeKey struct{}

// WithPurpose returns a context that carries the purpose of a request.
func WithPurpose(ctx context.Context, purpose string) context.Context {
	return context.WithValue(ctx, purposeKey{}, purpose)
}

// Key returns the key for a request. Inside a run, a request with a purpose has the same key in each
// run. Every other request gets a random key, or an error if the run refuses that.
func Key(ctx context.Context) (string, error) {
	run := engine.FromContext(ctx)
	if run == nil {
		return rand.Text(), nil
	}

	purpose, _ := ctx.Value(purposeKey{}).(string)
	if source, ok := run.Task.(Source); ok {
		if key, err := source.OutgoingKey(ctx, purpose); key != "" || err != nil {
			return key, err
		}
	}
	return rand.Text(), nil
}
