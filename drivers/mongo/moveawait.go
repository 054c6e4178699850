package idemmongo

import (
	"context"
	"fmt"
	"maps"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/readconcern"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/wait"
)

// AwaitCommits implements [driver.Mover]. The server doesn't reveal what a transaction wrote, so it waits
// for all that are open. Without the clusterMonitor role, it finds only those of the store's own user, and
// behind a router, only those that use the same router.
func (s *Store) AwaitCommits(ctx context.Context, p driver.AwaitCommitsParams) error {
	_, err := withQueryRunner(ctx, s, "wait for transactions", func(ctx context.Context, q queryRunner) (none struct{}, _ error) {
		awaited, err := q.openTransactions(ctx)
		ctx, cancel := context.WithTimeout(ctx, p.Timeout)
		defer cancel()
		for try := 1; err == nil && len(awaited) > 0; try++ {
			if !wait.Sleep(ctx, probeBackoff.Jittered(try)) {
				return none, fmt.Errorf("the server has open transactions, which end at the latest after transactionLifetimeLimitSeconds: %w", ctx.Err())
			}
			var open map[transactionID]bool
			open, err = q.openTransactions(ctx)
			maps.DeleteFunc(awaited, func(id transactionID, _ bool) bool { return !open[id] })
		}
		return none, err
	})
	return err
}

type transactionID struct {
	session string
	number  int64
}

// openTransactions returns the open transactions that the user is allowed to see.
func (q queryRunner) openTransactions(ctx context.Context) (map[transactionID]bool, error) {
	for _, visibility := range []bson.E{field("allUsers", true), field("localOps", true)} {
		// The server lists active sessions before idle ones, so one listing can miss a transaction whose
		// next command arrives in between.
		first, err := q.listTransactions(ctx, visibility)
		if isCommandForbidden(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		second, err := q.listTransactions(ctx, visibility)
		maps.Copy(first, second)
		return first, err
	}
	return map[transactionID]bool{}, nil
}

func (q queryRunner) listTransactions(ctx context.Context, visibility bson.E) (map[transactionID]bool, error) {
	const fieldNumber = "transaction.parameters.txnNumber"
	admin := q.client().Database("admin", storeDatabaseOptions().SetReadConcern(readconcern.Local()))
	cursor, err := admin.Aggregate(ctx, mongo.Pipeline{
		doc("$currentOp", bson.D{visibility, field("idleSessions", true)}),
		doc("$match", doc(fieldNumber, existsFilter)),
		doc("$project", bson.D{field("session", "$lsid.id"), field("number", "$"+fieldNumber)}),
	})
	if err != nil {
		return nil, err
	}
	defer cursor.Close(ctx)

	open := map[transactionID]bool{}
	for cursor.Next(ctx) {
		number, _ := cursor.Current.Lookup("number").AsInt64OK()
		open[transactionID{string(cursor.Current.Lookup("session").Value), number}] = true
	}
	return open, cursor.Err()
}
