package idemgoredis_test

import (
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/testenv"
)

// member is a node of a cluster that belongs to one test.
type member struct {
	*redis.Client

	port, bus string
	kill      func()
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("waited in vain for", what)
		}
	}
}

func startMember(t *testing.T) member {
	t.Helper()
	m := member{port: strconv.Itoa(testenv.Port(t)), bus: strconv.Itoa(testenv.Port(t))}
	cmd := exec.CommandContext(t.Context(), "redis-server", "--bind", "127.0.0.1", "--port", m.port, "--dir", t.TempDir(), "--save", "",
		"--cluster-enabled", "yes", "--cluster-port", m.bus, "--repl-diskless-sync-delay", "0")
	testenv.Must(t, cmd.Start())
	m.Client = redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + m.port})
	m.kill = func() {
		_ = m.Close()
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}
	t.Cleanup(m.kill)
	await(t, "the server", func() bool { return m.Ping(t.Context()).Err() == nil })
	return m
}

// A new master, with a replica, gets its first slot from the old one, and then dies.
func TestBothClientsFollowASlotAndMissItsMaster(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "a cluster takes seconds to form")
	ctx := t.Context()
	old, oldReplica := startMember(t), startMember(t)
	added, replica := startMember(t), startMember(t)
	oldID, addedID := old.Do(ctx, "CLUSTER", "MYID").Val(), added.Do(ctx, "CLUSTER", "MYID").Val()
	testenv.Must(t, old.ClusterAddSlotsRange(ctx, 0, 16383).Err())
	for _, m := range []member{old, oldReplica, replica} {
		testenv.Must(t, added.Do(ctx, "CLUSTER", "MEET", "127.0.0.1", m.port, m.bus).Err())
	}
	await(t, "the handshake", func() bool { return replica.Do(ctx, "CLUSTER", "REPLICATE", addedID).Err() == nil })
	await(t, "the handshake", func() bool { return oldReplica.Do(ctx, "CLUSTER", "REPLICATE", oldID).Err() == nil })
	for _, m := range []member{old, added} {
		await(t, "the replica", func() bool { return strings.Contains(m.Info(ctx, "replication").Val(), "state=online") })
		await(t, "the cluster", func() bool { return strings.Contains(m.ClusterInfo(ctx).Val(), "cluster_state:ok") })
	}

	confirmed := idemredis.WithWaitReplicas(1, time.Minute)
	addrs := []string{old.Options().Addr}
	client, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: addrs, DisableCache: true})
	testenv.Must(t, err)
	defer client.Close()
	withRueidis, err := idemredis.New(client, confirmed)
	testenv.Must(t, err)
	other := redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs})
	defer other.Close()
	stores := map[string]*idemredis.Store{"rueidis": withRueidis, "go-redis": open(t, other, confirmed)}
	claim := func(id string) {
		for name, store := range stores {
			if res, err := store.Claim(ctx, claimOf(id)); err != nil || res.Decision != driver.DecisionClaimed {
				t.Errorf("%s, %s: got %v, %v; want the claim", name, id, res.Decision, err)
			}
		}
	}
	list := func(when string, fails bool) {
		for name, store := range stores {
			if page, err := store.List(ctx, driver.ListParams{Limit: 10}); (err != nil) != fails || !fails && len(page.Records) != 2 {
				t.Errorf("%s, %s: got %d records and %v; want an error: %t, or else 2 records", name, when, len(page.Records), err, fails)
			}
		}
	}

	slot := old.ClusterKeySlot(ctx, "a").Val()
	testenv.Must(t, added.Do(ctx, "CLUSTER", "SETSLOT", slot, "IMPORTING", oldID).Err())
	testenv.Must(t, old.Do(ctx, "CLUSTER", "SETSLOT", slot, "MIGRATING", addedID).Err())
	claim("{a} during the move")
	for _, m := range []member{added, old} {
		testenv.Must(t, m.Do(ctx, "CLUSTER", "SETSLOT", slot, "NODE", addedID).Err())
	}
	claim("{a} after the move")

	replica.kill()
	list("without a replica", false)
	added.kill()
	list("without a master", true)
}
