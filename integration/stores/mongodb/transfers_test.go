package mongodb

import (
	"cmp"
	"context"
	"flag"
	"sync"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/idem-go/idem/internal/testenv"
)

var transfersFlag = flag.Int("transfers", 0, "how many transfers go through the faults; 0: 150, or 2,000 in `make test-all`")

const atOnce = 8 // transfers

func TestEveryTransferHappensOnceThroughFailovers(t *testing.T) {
	t.Parallel()

	cluster := startCluster(t, 0, 3, shortTransactions)
	count := cmp.Or(*transfersFlag, testenv.Size(150, 2_000))

	var faults []fault
	for range 1 + count/2_500 {
		faults = append(faults, stepDown(cluster.Sets[0]), killPrimary(cluster.Sets[0]))
	}

	b := newBank(t, cluster.URL(), count)
	b.runThrough(faults)
	b.audit()
}

//nolint:paralleltest // its nine servers need the machine
func TestEveryTransferHappensOnceThroughFaultsOfShards(t *testing.T) {
	if *transfersFlag == 0 {
		testenv.SkipUnlessAll(t, "it starts nine servers")
	}

	cluster := startCluster(t, 2, 3, shortTransactions, "--setParameter=migrationLockAcquisitionMaxWaitMS=10000")

	_, err := cluster.Routers[0].Run(t.Context(), bson.D{{Key: "balancerStop", Value: 1}}) // only one chunk can move at a time
	testenv.Must(t, err)

	b := newBank(t, cluster.URL(), cmp.Or(*transfersFlag, 2_000))

	var faults []fault
	for i, hash := range []int64{0, -1 << 62} {
		faults = append(faults,
			stepDown(cluster.Sets[i]),
			moveChunk(b.db.Collection("records"), hash),
			killPrimary(cluster.Sets[i]),
			killRouter(cluster.Routers[i]),
			stepDown(cluster.Sets[1-i]),
			moveChunk(b.db.Collection("accounts"), hash),
			killPrimary(cluster.Sets[1-i]),
		)
	}

	b.runThrough(faults)
	b.audit()
}

// runThrough makes all transfers: the first share of them without a fault, and one share during
// each fault.
func (b *bank) runThrough(faults []fault) {
	share := len(b.transfers) / (len(faults) + 1)
	if share <= 2*atOnce {
		b.t.Fatalf("%d transfers are too few for %d faults", len(b.transfers), len(faults))
	}

	next := len(b.transfers) - share*len(faults)
	b.run(b.transfers[:next], func() {})

	for _, f := range faults {
		b.runDuring(f, b.transfers[next:next+share])
		next += share

		if b.t.Failed() {
			b.t.FailNow()
		}
	}
}

func (b *bank) runDuring(f fault, transfers []transfer) {
	var traffic sync.WaitGroup
	defer traffic.Wait()

	ctx, cancel := context.WithTimeout(b.t.Context(), patience)
	defer cancel()

	began := time.Now()
	before := b.finished.Load()

	err := f.cause(ctx, func() {
		busy := make(chan struct{})
		traffic.Go(func() { b.run(transfers, func() { close(busy) }) })
		<-busy
	})
	if err != nil {
		b.t.Errorf("%s: %v", f.name, err)
	}

	b.t.Logf("%s: over after %v and %d of %d transfers", f.name, time.Since(began).Round(time.Millisecond), b.finished.Load()-before, len(transfers))
}

// run lets all clients race for each of the transfers. It calls busy when the first ones have ended
// and others are running.
func (b *bank) run(transfers []transfer, busy func()) {
	var running sync.WaitGroup

	places := make(chan struct{}, atOnce)

	for i := range transfers {
		places <- struct{}{}

		running.Go(func() {
			b.race(&transfers[i])
			b.finished.Add(1)
			<-places
		})

		if i == 2*atOnce {
			busy()
		}
	}

	running.Wait()
}
