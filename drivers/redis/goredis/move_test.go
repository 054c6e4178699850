package idemgoredis_test

import (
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

// movingCluster has two masters with slots, each with a replica, and a third master without slots.
type movingCluster struct {
	t             *testing.T
	first, second member
	spare         member
	replicas      [2]member
}

func startMovingCluster(t *testing.T) *movingCluster {
	t.Helper()
	ctx := t.Context()
	c := &movingCluster{t: t, first: startMember(t), second: startMember(t), spare: startMember(t), replicas: [...]member{startMember(t), startMember(t)}}
	testenv.Must(t, c.first.ClusterAddSlotsRange(ctx, 0, 8000).Err())
	testenv.Must(t, c.second.ClusterAddSlotsRange(ctx, 8001, 16383).Err())
	others := []member{c.second, c.spare, c.replicas[0], c.replicas[1]}
	for _, m := range others {
		testenv.Must(t, c.first.Do(ctx, "CLUSTER", "MEET", "127.0.0.1", m.port, m.bus).Err())
	}
	for i, m := range []member{c.first, c.second} {
		await(t, "the handshake", func() bool { return c.replicas[i].Do(ctx, "CLUSTER", "REPLICATE", c.id(m)).Err() == nil })
		await(t, "the replica", func() bool { return strings.Contains(m.Info(ctx, "replication").Val(), "state=online") })
	}
	for _, m := range append(others, c.first) {
		await(t, "the cluster", func() bool {
			return strings.Contains(m.ClusterInfo(ctx).Val(), "cluster_state:ok") && strings.Count(m.ClusterNodes(ctx).Val(), "slave") == 2
		})
	}
	return c
}

func (c *movingCluster) id(m member) any { return m.Do(c.t.Context(), "CLUSTER", "MYID").Val() }

func (c *movingCluster) setSlot(m member, slot int64, args ...any) {
	c.t.Helper()
	testenv.Must(c.t, m.Do(c.t.Context(), append([]any{"CLUSTER", "SETSLOT", slot}, args...)...).Err())
}

// beginMigration moves one of from's keys, and leaves its slot in migration.
func (c *movingCluster) beginMigration(from, to member) (key string, slot int64) {
	c.t.Helper()
	key = from.RandomKey(c.t.Context()).Val()
	slot = from.ClusterKeySlot(c.t.Context(), key).Val()
	c.setSlot(to, slot, "IMPORTING", c.id(from))
	c.setSlot(from, slot, "MIGRATING", c.id(to))
	testenv.Must(c.t, from.Migrate(c.t.Context(), "127.0.0.1", to.port, key, 0, time.Minute).Err())
	return key, slot
}

func (c *movingCluster) cancelMigration(from, to member, key string, slot int64) {
	c.t.Helper()
	c.setSlot(from, slot, "STABLE")
	testenv.Must(c.t, to.Migrate(c.t.Context(), "127.0.0.1", from.port, key, 0, time.Minute).Err())
	c.setSlot(to, slot, "STABLE")
}

// countExported calls midway when it receives the first entry.
func countExported(t *testing.T, store *idemredis.Store, midway func()) (int, error) {
	t.Helper()
	keys := map[driver.Key]bool{}
	err := store.Export(t.Context(), driver.ExportParams{KeySpace: "payments", Yield: func(e driver.Entry) error {
		if len(keys) == 0 {
			midway()
		}
		keys[e.Key] = true
		return nil
	}})
	return len(keys), err
}

func TestMoveWaitsForEachMastersReplicaAndFailsIfKeysMove(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "a cluster takes seconds to form")
	now := time.Now()
	entries := make([]driver.Entry, 100)
	for i := range entries {
		entries[i] = driver.Entry{
			Key:   driver.Key{Scope: "payments", ID: []string{"", "{", "{}", "}{"}[i%4] + strconv.Itoa(i) + "}"},
			State: driver.StateCompleted, Guarantee: driver.AtLeastOnce, OnLapse: driver.TakeOver, Fence: 1, Generation: 1, Attempt: 1, Format: 1,
			Payload: []byte("paid"), ClaimedAt: now, End: now, Retention: time.Hour,
		}
	}
	confirmed := idemredis.WithWaitReplicas(1, time.Minute)

	for name, connect := range map[string]func(t *testing.T, addr string) *idemredis.Store{
		"go-redis": func(t *testing.T, addr string) *idemredis.Store {
			t.Helper()
			client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{addr}})
			t.Cleanup(func() { _ = client.Close() })
			return open(t, client, confirmed)
		},
		"rueidis": func(t *testing.T, addr string) *idemredis.Store {
			t.Helper()
			client, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{addr}, DisableCache: true})
			testenv.Must(t, err)
			t.Cleanup(client.Close)
			store, err := idemredis.New(client, confirmed)
			testenv.Must(t, err)
			return store
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, ctx := startMovingCluster(t), t.Context()
			store := connect(t, c.first.Options().Addr)
			testenv.Must(t, store.Import(ctx, driver.ImportParams{Entries: entries}))
			for i, m := range []member{c.first, c.second} {
				copied, want := c.replicas[i].DBSize(ctx).Val(), m.DBSize(ctx).Val()
				if copied != want || !strings.Contains(m.Info(ctx, "commandstats").Val(), "cmdstat_wait:") {
					t.Errorf("replica %d has %d of %d records, want its master to have waited for all", i, copied, want)
				}
			}
			checkExportsWhileKeysMove(t, c, store, len(entries))
		})
	}
}

func checkExportsWhileKeysMove(t *testing.T, c *movingCluster, store *idemredis.Store, records int) {
	t.Helper()
	wantAll := func(when string) {
		if n, err := countExported(t, store, func() {}); n != records || err != nil {
			t.Errorf("%s: Export returned %d records and %v, want %d", when, n, err, records)
		}
	}
	wantFailure := func(when string, midway func()) {
		if n, err := countExported(t, store, midway); err == nil || !strings.Contains(err.Error(), "try again") {
			t.Errorf("%s: Export returned %d of %d records and %v, want it to notice", when, n, records, err)
		}
	}
	wantAll("at rest")

	key, slot := c.beginMigration(c.first, c.spare)
	wantFailure("while a key is on a master without slots", func() {})
	c.cancelMigration(c.first, c.spare, key, slot)
	wantAll("after a canceled migration")

	wantFailure("during a canceled migration", func() {
		key, slot := c.beginMigration(c.second, c.first)
		c.cancelMigration(c.second, c.first, key, slot)
	})
	wantFailure("during a whole migration", func() {
		_, slot := c.beginMigration(c.second, c.first)
		for _, key := range c.second.ClusterGetKeysInSlot(t.Context(), int(slot), records).Val() {
			testenv.Must(t, c.second.Migrate(t.Context(), "127.0.0.1", c.first.port, key, 0, time.Minute).Err())
		}
		c.setSlot(c.first, slot, "NODE", c.id(c.first))
		c.setSlot(c.second, slot, "NODE", c.id(c.first))
	})
	wantFailure("during a failover", func() {
		testenv.Must(t, c.replicas[0].Do(t.Context(), "CLUSTER", "FAILOVER", "TAKEOVER").Err())
		await(t, "the demotion", func() bool { return strings.Contains(c.first.Info(t.Context(), "replication").Val(), "role:slave") })
	})
}
