package bridge

import (
	"context"
	"crypto/rand"
)

// OutgoingKey returns the key that idem's clients send with a request that has none. Inside a run, a request with a purpose
// has the same key in each run. Every other request gets a random key, or an error if the run refuses that.
func OutgoingKey(ctx context.Context) (string, error) {
	if KeyOfRun != nil {
		if key, err := KeyOfRun(ctx); key != "" || err != nil {
			return key, err
		}
	}
	return rand.Text(), nil
}

// KeyOfRun returns the key that the run of ctx gives to a request, or "" if there is no run or no purpose. It returns an
// error if the request must not be sent with a random key. Package idem sets it. It is nil in a program that imports only a
// client, and so has no runs.
var KeyOfRun func(ctx context.Context) (string, error)
