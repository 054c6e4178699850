package idemmongo

import (
	"context"
	"errors"
	"fmt"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/idem-go/idem/driver"
)

// server describes what the client is connected to.
type server struct {
	Message  string   `bson:"msg"`
	Set      string   `bson:"setName"`
	Writable bool     `bson:"isWritablePrimary"`
	Arbiters []string `bson:"arbiters"`

	// liveClock means that the server has the expression $currentDate, which reads the clock of the member that has the
	// record. Otherwise there is only $$NOW: the time when the command arrived, behind a router by the router's clock.
	liveClock bool
}

func (s *server) isRouter() bool { return s.Message == "isdbgrid" }

var (
	liveNow    = doc("$currentDate", bson.D{})
	arrivalNow = doc("$toDate", "$$NOW")
)

var errStandalone = fmt.Errorf("%w: the server is not a member of a replica set, so it has no transactions: "+
	"start it with --replSet NAME and run rs.initiate(); one member is enough", driver.ErrUnfit)

// describeServer asks the server what it is.
func (s *Store) describeServer(ctx context.Context) (*server, error) {
	found := new(server)
	if err := s.admin(ctx, doc("hello", 1)).Decode(found); err != nil {
		return nil, err
	}
	if found.Set == "" && !found.isRouter() {
		return nil, errStandalone
	}

	// A router checks a pipeline even if the database does not exist yet.
	probe := mongo.Pipeline{doc("$match", doc(fieldID, 0)), doc("$project", doc(readingNow, liveNow))}
	cursor, err := s.records.Aggregate(ctx, probe)
	if isUnknownExpression(err) {
		return found, nil
	}
	if err != nil {
		return nil, err
	}
	found.liveClock = true
	return found, errors.Join(cursor.Err(), cursor.Close(ctx))
}

// admin runs a command in the database admin.
func (s *Store) admin(ctx context.Context, command bson.D) *mongo.SingleResult {
	return s.client().Database("admin", ownOptions()).RunCommand(ctx, command)
}
