package mongocluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"golang.org/x/sync/errgroup"
)

const (
	catalogName        = "catalog"
	alreadyInitialized = 23 // the error code of a second replSetInitiate
)

var errNotReady = errors.New("the replica set is not ready")

// small lets many servers fit on one machine. It does not weaken durability.
var small = []string{
	"--wiredTigerCacheSizeGB=1",
	"--wiredTigerEngineConfigString=log=(prealloc=false,file_max=20MB)",
	"--oplogSize=200",
	"--setParameter=minSnapshotHistoryWindowInSeconds=30",
}

// manyWriters keeps a few blocked writes from stalling every test that shares the server. A write that waits for
// another client's open transaction can keep its ticket, and on two cores, MongoDB would have only about eight.
var manyWriters = []string{
	"--setParameter=storageEngineConcurrencyAdjustmentAlgorithm=fixedConcurrentTransactions",
	"--setParameter=storageEngineConcurrentWriteTransactions=128",
}

// ReplicaSet is a group of servers that have the same data.
type ReplicaSet struct {
	Name    string
	Members []*Server

	electionTimeout time.Duration
}

func newReplicaSet(config Config, name string, members int, role ...string) *ReplicaSet {
	set := &ReplicaSet{Name: name, electionTimeout: config.ElectionTimeout}

	for i := range members {
		member := newServer(config, "mongod", name+"-"+strconv.Itoa(i))
		member.arguments = slices.Concat(member.arguments, []string{"--dbpath", member.dir, "--replSet", name}, role, small, manyWriters, config.Arguments)
		set.Members = append(set.Members, member)
	}

	return set
}

func (r *ReplicaSet) seeds() string { return r.Name + "/" + addresses(r.Members) }

func (r *ReplicaSet) start(ctx context.Context) error {
	var group errgroup.Group

	for _, member := range r.Members {
		group.Go(func() error { return member.Start(ctx) })
	}

	if err := group.Wait(); err != nil {
		return fmt.Errorf("replica set %s: %w", r.Name, err)
	}

	if err := r.initiate(ctx); err != nil {
		return err
	}

	_, err := r.Primary(ctx)

	return err
}

func (r *ReplicaSet) initiate(ctx context.Context) error {
	members := make([]bson.M, len(r.Members))
	for i, member := range r.Members {
		members[i] = bson.M{"_id": i, "host": member.Address}
	}

	config := bson.M{"_id": r.Name, "members": members, "configsvr": r.Name == catalogName}

	if r.electionTimeout > 0 {
		const heartbeats = 4

		config["settings"] = bson.M{
			"electionTimeoutMillis":   r.electionTimeout.Milliseconds(),
			"heartbeatIntervalMillis": r.electionTimeout.Milliseconds() / heartbeats,
		}
	}

	_, err := r.Members[0].Run(ctx, bson.D{{Key: "replSetInitiate", Value: config}})

	var refusal mongo.ServerError
	if errors.As(err, &refusal) && refusal.HasErrorCode(alreadyInitialized) {
		return nil
	}

	return err
}

// Primary waits until one of the running members is the primary and the others are secondaries, and
// returns the primary.
func (r *ReplicaSet) Primary(ctx context.Context) (*Server, error) {
	var primary *Server

	err := until(ctx, func() (err error) {
		primary, err = r.findPrimary(ctx)

		return err
	})

	return primary, err
}

func (r *ReplicaSet) findPrimary(ctx context.Context) (*Server, error) {
	var primaries []*Server

	for _, member := range r.Members {
		if !member.running() {
			continue
		}

		reply, err := member.Run(ctx, bson.D{{Key: "hello", Value: 1}})
		if err != nil {
			return nil, err
		}

		primary, _ := reply.Lookup("isWritablePrimary").BooleanOK()
		secondary, _ := reply.Lookup("secondary").BooleanOK()

		if primary {
			primaries = append(primaries, member)
		} else if !secondary {
			return nil, fmt.Errorf("%w: %s is neither primary nor secondary", errNotReady, member.Address)
		}
	}

	if len(primaries) != 1 {
		return nil, fmt.Errorf("%w: %s has %d primaries", errNotReady, r.Name, len(primaries))
	}

	return primaries[0], nil
}
