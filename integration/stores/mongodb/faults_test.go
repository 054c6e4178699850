package mongodb

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/idem-go/idem/integration/internal/mongocluster"
)

// fault is something that happens to a cluster. Its function finds the victim, calls busy, which
// returns when calls are running, and causes the fault. It returns when the cluster is whole again,
// with an error if the fault did not happen.
type fault struct {
	name  string
	cause func(ctx context.Context, busy func()) error
}

func stepDown(set *mongocluster.ReplicaSet) fault {
	return failover("step-down in "+set.Name, set, func(ctx context.Context, primary *mongocluster.Server) error {
		_, err := primary.Run(ctx, bson.D{
			{Key: "replSetStepDown", Value: 5},
			{Key: "secondaryCatchUpPeriodSecs", Value: 4},
			{Key: "force", Value: true},
		})

		return err
	})
}

func killPrimary(set *mongocluster.ReplicaSet) fault {
	return failover("killed primary in "+set.Name, set, func(ctx context.Context, primary *mongocluster.Server) error {
		primary.Kill()

		if _, err := set.Primary(ctx); err != nil {
			return err
		}

		return primary.Start(ctx)
	})
}

func failover(name string, set *mongocluster.ReplicaSet, depose func(context.Context, *mongocluster.Server) error) fault {
	return fault{name, func(ctx context.Context, busy func()) error {
		primary, before, err := election(ctx, set)
		if err != nil {
			return err
		}

		busy()

		if err := depose(ctx, primary); err != nil {
			return err
		}

		_, after, err := election(ctx, set)
		if err == nil && after <= before {
			return fmt.Errorf("got the term %d, want an election after the term %d", after, before)
		}

		return err
	}}
}

// election returns the primary, and the number of the latest election.
func election(ctx context.Context, set *mongocluster.ReplicaSet) (*mongocluster.Server, int64, error) {
	primary, err := set.Primary(ctx)
	if err != nil {
		return nil, 0, err
	}

	status, err := primary.Run(ctx, bson.D{{Key: "replSetGetStatus", Value: 1}})
	if err != nil {
		return nil, 0, err
	}

	return primary, status.Lookup("term").AsInt64(), nil
}

func killRouter(router *mongocluster.Server) fault {
	return fault{"killed router", func(ctx context.Context, busy func()) error {
		status, err := router.Run(ctx, bson.D{{Key: "serverStatus", Value: 1}})
		if err != nil {
			return err
		}

		if status.Lookup("transactions", "totalCommitted").AsInt64() == 0 {
			return errors.New("no client uses the router")
		}

		busy()
		router.Kill()

		return router.Start(ctx)
	}}
}

// moveChunk moves the quarter of a collection that begins at the given hash to the other shard.
func moveChunk(collection *mongo.Collection, from int64) fault {
	const quarter = 1 << 62

	client := collection.Database().Client()
	namespace := collection.Database().Name() + "." + collection.Name()

	return fault{"moving chunk of " + collection.Name(), func(ctx context.Context, busy func()) error {
		owner, err := shardOf(ctx, client, namespace, from)
		if err != nil {
			return err
		}

		other := map[string]string{"shard0": "shard1", "shard1": "shard0"}[owner]

		busy()

		err = untilUnlocked(ctx, client, bson.D{
			{Key: "moveRange", Value: namespace},
			{Key: "min", Value: bson.M{"_id": from}},
			{Key: "max", Value: bson.M{"_id": from + quarter}},
			{Key: "toShard", Value: other},
		})
		if err != nil {
			return err
		}

		owner, err = shardOf(ctx, client, namespace, from)
		if err == nil && owner != other {
			return fmt.Errorf("got the chunk on %s, want it on %s", owner, other)
		}

		return err
	}}
}

// untilUnlocked repeats a command that gives way to running transactions, as the balancer does.
func untilUnlocked(ctx context.Context, client *mongo.Client, command bson.D) error {
	const (
		lockTimeout          = 24
		conflictingOperation = 117 // the previous try is still being undone
		exceededTimeLimit    = 262
	)

	for {
		var refusal mongo.CommandError

		err := client.Database("admin").RunCommand(ctx, command).Err()
		if !errors.As(err, &refusal) || !slices.Contains([]int32{lockTimeout, conflictingOperation, exceededTimeLimit}, refusal.Code) {
			return err
		}
	}
}

func shardOf(ctx context.Context, client *mongo.Client, namespace string, hash int64) (string, error) {
	catalog := client.Database("config")

	collection, err := catalog.Collection("collections").FindOne(ctx, bson.M{"_id": namespace}).Raw()
	if err != nil {
		return "", err
	}

	chunk, err := catalog.Collection("chunks").FindOne(ctx, bson.M{
		"uuid": collection.Lookup("uuid"),
		"min":  bson.M{"$lte": bson.M{"_id": hash}},
		"max":  bson.M{"$gt": bson.M{"_id": hash}},
	}).Raw()
	if err != nil {
		return "", err
	}

	return chunk.Lookup("shard").StringValue(), nil
}
