package idemmongo

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/readpref"
)

// The engine limits how long it waits for a request, and for a transaction until its claim is
// granted. This file applies the same kind of limit to the rest of a transaction, so that a
// connection that hangs is detected.

const (
	slowRequestThreshold = 5 * time.Second // how long a request may take before we ping the server
	pingTimeout          = time.Second
	concurrentPings      = 5 // how many pings to send at the same time
)

// retryOnDeadConnection sends one of the transaction's requests. If the request hangs even though
// the server responds to pings, its connection is dead. In that case, it cancels the request, which
// closes the connection, and resends it over another one.
func (tx *transaction) retryOnDeadConnection(ctx context.Context, send func(context.Context) error) error {
	for {
		once, cancel := context.WithCancel(ctx)
		client := tx.session.Client()
		timer := time.AfterFunc(slowRequestThreshold, func() {
			for once.Err() == nil && !answersPings(withoutSession(once), client) {
				waitBeforeRetry(once, maxCommandTries-1)
			}
			cancel()
		})

		err := send(once)
		timer.Stop()
		silent := once.Err() != nil && ctx.Err() == nil
		cancel()
		if err == nil || !silent {
			return err
		}
	}
}

// answersPings reports whether the server responds to several concurrent pings in time. Using
// several connections makes the client close any idle ones that are dead too.
func answersPings(ctx context.Context, client *mongo.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()

	var failed atomic.Bool
	var all sync.WaitGroup
	for range concurrentPings {
		all.Go(func() {
			if client.Ping(ctx, readpref.Primary()) != nil {
				failed.Store(true)
			}
		})
	}
	all.Wait()
	return !failed.Load()
}
