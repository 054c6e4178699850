// Package mongocluster runs a MongoDB replica set or sharded cluster as child processes, for
// scripts/services and for tests that kill servers. It sends the commands for the setup itself,
// because packages of MongoDB often come without a shell.
package mongocluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"golang.org/x/sync/errgroup"
)

// routers is the number of routers of a sharded cluster. With two, one may fail.
const routers = 2

// Config describes a cluster.
type Config struct {
	Mongod string     // the path of mongod; mongos must be in the same folder
	Dir    string     // the folder for data and logs; data that exists is kept
	Port   func() int // returns the port of the next server; the servers that clients use come first
	Bind   string     // the address on which the servers listen; the default is 127.0.0.1

	Shards  int // 0 for a replica set without routers
	Members int // of the replica set, or of each shard

	ElectionTimeout time.Duration // the default is MongoDB's, 10 s
	Arguments       []string      // more arguments for every mongod
}

// Cluster is a group of running servers.
type Cluster struct {
	Sets    []*ReplicaSet // the shards, or the only replica set
	Routers []*Server

	catalog *ReplicaSet // the config server of a sharded cluster
}

// Start starts the servers, and returns when they accept writes. The context limits only the start.
// Call [Cluster.Stop] to end the servers.
func Start(ctx context.Context, config Config) (*Cluster, error) {
	cluster := plan(config)

	if err := cluster.start(ctx); err != nil {
		cluster.Stop()

		return nil, err
	}

	return cluster, nil
}

func plan(config Config) *Cluster {
	if config.Shards == 0 {
		return &Cluster{Sets: []*ReplicaSet{newReplicaSet(config, "idem", config.Members)}}
	}

	cluster := &Cluster{}

	for i := range routers {
		cluster.Routers = append(cluster.Routers, newServer(config, "mongos", "router-"+strconv.Itoa(i)))
	}

	for i := range config.Shards {
		cluster.Sets = append(cluster.Sets, newReplicaSet(config, "shard"+strconv.Itoa(i), config.Members, "--shardsvr"))
	}

	cluster.catalog = newReplicaSet(config, catalogName, 1, "--configsvr")

	for _, router := range cluster.Routers {
		router.arguments = append(router.arguments, "--configdb", cluster.catalog.seeds())
	}

	return cluster
}

func (c *Cluster) start(ctx context.Context) error {
	group, starting := errgroup.WithContext(ctx)

	for _, set := range c.replicaSets() {
		group.Go(func() error { return set.start(starting) })
	}

	if err := group.Wait(); err != nil {
		return fmt.Errorf("start MongoDB: %w", err)
	}

	if c.catalog == nil {
		return nil
	}

	for _, router := range c.Routers {
		if err := router.Start(ctx); err != nil {
			return err
		}
	}

	for _, set := range c.Sets {
		if _, err := c.Routers[0].Run(ctx, bson.D{{Key: "addShard", Value: set.seeds()}}); err != nil {
			return err
		}
	}

	return nil
}

func (c *Cluster) replicaSets() []*ReplicaSet {
	if c.catalog == nil {
		return c.Sets
	}

	return append([]*ReplicaSet{c.catalog}, c.Sets...)
}

// Servers returns all servers.
func (c *Cluster) Servers() []*Server {
	servers := slices.Clone(c.Routers)
	for _, set := range c.replicaSets() {
		servers = append(servers, set.Members...)
	}

	return servers
}

// URL returns the URL of the database "idem".
func (c *Cluster) URL() string {
	if c.catalog != nil {
		return "mongodb://" + addresses(c.Routers) + "/idem"
	}

	return "mongodb://" + addresses(c.Sets[0].Members) + "/idem?replicaSet=" + c.Sets[0].Name
}

// Stop kills all servers. Their journals keep what they have acknowledged.
func (c *Cluster) Stop() {
	for _, server := range c.Servers() {
		server.Kill()
	}
}

func addresses(servers []*Server) string {
	list := make([]string, len(servers))
	for i, server := range servers {
		list[i] = server.Address
	}

	return strings.Join(list, ",")
}

// until calls try until it succeeds, its server has ended, or the context ends.
func until(ctx context.Context, try func() error) error {
	const pause = 100 * time.Millisecond

	for {
		err := try()
		if err == nil || errors.Is(err, errEnded) {
			return err
		}

		select {
		case <-ctx.Done():
			return errors.Join(err, ctx.Err())
		case <-time.After(pause):
		}
	}
}
