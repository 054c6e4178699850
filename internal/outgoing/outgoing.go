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
	// blank.
	OutgoingKey(ctx context.Context, purpose string) string
}

type purposeKey struct{}

// WithPurpose returns a context that carries the purpose of a request.
func WithPurpose(ctx context.Context, purpose string) context.Context {
	return context.WithValue(ctx, purposeKey{}, purpose)
}

// Key returns the key for a request. Inside a run, a request with a purpose has the same key in each
// run. Every other request gets a random key.
func Key(ctx context.Context) string {
	run := engine.FromContext(ctx)
	if run == nil {
		return rand.Text()
	}

	purpose, _ := ctx.Value(purposeKey{}).(string)
	if source, ok := run.Task.(Source); ok {
		if key := source.OutgoingKey(ctx, purpose); key != "" {
			return key
		}
	}
	return rand.Text()
}
