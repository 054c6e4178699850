package idemmongo

import (
	"context"
	"net"
	"sync"

	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
)

// newRejectingSession returns a session that belongs to no client of the application. An ended session of its own client
// would not do: before it refuses a write, the client raises the number of the transaction for whoever has reused that
// session, and a retry of theirs then takes effect twice.
func newRejectingSession() *mongo.Session {
	session, err := unconnectedClient().StartSession()
	if err != nil {
		panic(err) // without options, it cannot fail
	}
	return session
}

// unconnectedClient returns a client that has no connections and no goroutines.
var unconnectedClient = sync.OnceValue(func() *mongo.Client {
	client, err := mongo.Connect(options.Client().SetDialer(failingDialer{}))
	if err != nil {
		panic(err) // it fails only for invalid options
	}
	_ = client.Disconnect(expiredContext(context.Background()))
	return client
})

type failingDialer struct{}

func (failingDialer) DialContext(context.Context, string, string) (net.Conn, error) {
	return nil, net.ErrClosed
}
