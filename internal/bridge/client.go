package bridge

import (
	"context"
	"crypto/rand"
)

// OutgoingKey returns the key that idem's clients add to a request that lacks one. Inside a run, a
// request with a purpose receives the same key on every attempt. Any other request receives a
// random key, or an error if the run doesn't allow random keys.
func OutgoingKey(ctx context.Context) (string, error) {
	if KeyOfRun != nil {
		if key, err := KeyOfRun(ctx); key != "" || err != nil {
			return key, err
		}
	}
	return rand.Text(), nil
}

// KeyOfRun derives a request's key from the run in ctx. It returns "" if there's no run or no
// purpose, and an error if the request must not be sent with a random key. Package idem sets it, so
// it's nil in a program that imports only a client and therefore has no runs.
var KeyOfRun func(ctx context.Context) (string, error)
