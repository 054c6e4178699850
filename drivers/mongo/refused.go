package idemmongo

import (
	"context"
	"net"
	"sync"

	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
)

// newRejectingSession returns a session that belongs to no client of the application. Every command with it therefore
// fails. An ended session of the application's client would not do: before it refuses a write, the client increments the
// transaction number of the server session, which another caller may have reused, and a retried write of that caller then
// takes effect twice.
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
