package idemmongo

import (
	"context"
	"sync"
	"time"

	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/readpref"
)

// The engine limits the time of a request, and of a transaction until its claim is granted. This file limits the rest
// of a transaction in the same way.

const (
	silence   = 5 * time.Second // how long the first try may take
	pingTime  = time.Second
	idlePings = 32
)

// outlastSilence repeats a request of the transaction that gets no answer, until ctx ends. The client closes the silent
// connection, and the transaction goes on over another one. The limit doubles, so that a slow server gets to answer.
func (tx *transaction) outlastSilence(ctx context.Context, send func(context.Context) error) error {
	for limit := silence; ; limit *= 2 {
		once, cancel := context.WithTimeout(ctx, limit)
		err := send(once)
		silent := once.Err() != nil || mongo.IsTimeout(err)
		cancel()
		if err == nil || !silent || ctx.Err() != nil || limit > commitWait/2 {
			return err
		}
		testIdle(withoutSession(ctx), tx.session.Client())
	}
}

// testIdle pings the server over many connections at once, so that the client closes those that are dead too.
func testIdle(ctx context.Context, client *mongo.Client) {
	ctx, cancel := context.WithTimeout(ctx, pingTime)
	defer cancel()

	var pings sync.WaitGroup
	for range idlePings {
		pings.Go(func() { _ = client.Ping(ctx, readpref.Primary()) })
	}
	pings.Wait()
}
