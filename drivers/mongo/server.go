package idemmongo

import (
	"context"
	"errors"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/errs"
)

// serverInfo describes what the client is connected to.
type serverInfo struct {
	Message  string   `bson:"msg"`
	Set      string   `bson:"setName"`
	Writable bool     `bson:"isWritablePrimary"`
	Arbiters []string `bson:"arbiters"`

	// hasCurrentDate is true if the server supports the $currentDate expression, which reads the
	// clock of the member that holds the record. The only alternative is $$NOW, the time when the
	// command arrived. Behind a router, that comes from the router's clock.
	hasCurrentDate bool
}

func (s *serverInfo) isRouter() bool { return s.Message == "isdbgrid" }

var (
	currentDateExpr        = doc("$currentDate", bson.D{})
	commandArrivalTimeExpr = doc("$toDate", "$$NOW")
)

var errStandalone = errs.Wrapf(driver.ErrUnfit, "transactions require a replica set, but the server is not a member of one; "+
	"start it with --replSet NAME and run rs.initiate() (one member is enough)")

// describeServer queries the server's role, and whether it supports $currentDate.
func (s *Store) describeServer(ctx context.Context) (*serverInfo, error) {
	found := new(serverInfo)
	if err := s.runAdminCommand(ctx, doc("hello", 1)).Decode(found); err != nil {
		return nil, err
	}
	if found.Set == "" && !found.isRouter() {
		return nil, errStandalone
	}

	// A router validates a pipeline even if the database does not exist yet, so the probe also
	// works before the first write.
	probe := mongo.Pipeline{doc("$match", doc(fieldID, 0)), doc("$project", doc(snapshotFieldNow, currentDateExpr))}
	cursor, err := s.records.Aggregate(ctx, probe)
	if isUnknownExpression(err) {
		return found, nil
	}
	if err != nil {
		return nil, err
	}
	found.hasCurrentDate = true
	return found, errors.Join(cursor.Err(), cursor.Close(ctx))
}

func (s *Store) runAdminCommand(ctx context.Context, command bson.D) *mongo.SingleResult {
	return s.client().Database("admin", storeDatabaseOptions()).RunCommand(ctx, command)
}
