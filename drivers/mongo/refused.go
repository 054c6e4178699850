package idemmongo

import (
	"context"
	"net"
	"sync"

	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
)

// newRejectingSession returns a session that makes every command fail, because it doesn't belong to
// any of the application's clients.
//
// An ended session from the application's own client wouldn't be safe. Before refusing a write, the
// client increments the server session's transaction number. If another caller reused that server
// session, one of its retried writes would then take effect twice.
func newRejectingSession() *mongo.Session {
	session, err := unconnectedClient().StartSession()
	if err != nil {
		panic(err) // without options, StartSession cannot fail
	}
	return session
}

// unconnectedClient returns a client that has no connections and no goroutines.
var unconnectedClient = sync.OnceValue(func() *mongo.Client {
	client, err := mongo.Connect(options.Client().SetDialer(failingDialer{}))
	if err != nil {
		panic(err) // Connect fails only for invalid options
	}
	_ = client.Disconnect(expiredContext(context.Background()))
	return client
})

type failingDialer struct{}

func (failingDialer) DialContext(context.Context, string, string) (net.Conn, error) {
	return nil, net.ErrClosed
}
