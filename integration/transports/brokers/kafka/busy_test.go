package kafka_test

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemkafka"
	"github.com/idem-go/idem/transports/idemqueue"
)

// joinInMemory returns the only consumer of a partition that holds the given records. It uses no
// sockets, which would stop synctest's clock.
func joinInMemory(t *testing.T, values ...string) *kgo.Client {
	t.Helper()
	var network kfake.VirtualNetwork
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"), kfake.ListenFn(network.Listen))
	testenv.Must(t, err)
	t.Cleanup(cluster.Close)

	client, err := join(cluster.ListenAddrs()[0], kgo.Dialer(network.DialContext))
	testenv.Must(t, err)
	t.Cleanup(client.Close)
	for _, v := range values {
		testenv.Must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte(v)}).FirstErr())
	}
	return client
}

func TestDuplicateBlocksItsPartitionOnlyUntilTheOtherCopyFinishes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		run, maxLag time.Duration
		wantRetries int // one per lease, because the caller's code may count them as failures
	}{
		"short run":           {run: 50 * time.Millisecond, maxLag: 50 * time.Millisecond, wantRetries: 1},
		"longer than a lease": {run: idem.DefaultLeaseTTL + time.Second, maxLag: 5 * time.Second, wantRetries: 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				ctx, stop := context.WithCancel(t.Context())
				defer stop()

				arrived := make(chan struct{})
				finished := make(chan time.Time, 1)
				var lag time.Duration
				op := stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce)
				handle, err := idemqueue.Handler(op, "charge", idem.KeyOf(func(id string) string { return id }), func(_ context.Context, id string) error {
					switch id {
					case "duplicate":
						<-arrived
						time.Sleep(c.run)
						finished <- time.Now()
					case "next":
						lag = time.Since(<-finished)
						stop()
					}
					return nil
				})
				testenv.Must(t, err)
				go handle(ctx, "duplicate")
				synctest.Wait()

				retries := 0
				testenv.Must(t, idemkafka.Run(ctx, joinInMemory(t, "duplicate", "next"), func(ctx context.Context, r *kgo.Record) idemqueue.Decision {
					d := handle(ctx, string(r.Value))
					if d.Action == idemqueue.Retry {
						retries++
						if retries == 1 {
							close(arrived)
						}
					}
					return d
				}, dropDead))
				if lag > c.maxLag || retries != c.wantRetries {
					t.Errorf("got a lag of %v after %d retries, want at most %v after %d", lag, retries, c.maxLag, c.wantRetries)
				}
			})
		})
	}
}

// Kafka has no delivery limit, so a duplicate may follow its other copy from key to key.
func TestDuplicateIsRetriedAtMostOnceForEachKey(t *testing.T) {
	t.Parallel()
	for _, keys := range []int{1, 12, 60} {
		synctest.Test(t, func(t *testing.T) {
			ctx, stop := context.WithCancel(t.Context())
			defer stop()

			runs := 0
			op := stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce)
			handle, err := idemqueue.Handler(op, "charge", idem.KeyOf(strconv.Itoa), func(context.Context, int) error {
				runs++
				time.Sleep(250 * time.Millisecond)
				return nil
			})
			testenv.Must(t, err)
			handleBatch := func(ctx context.Context) (d idemqueue.Decision) {
				for key := range keys {
					if d = handle(ctx, key); d.Action != idemqueue.Ack {
						break
					}
				}
				return d
			}

			deliveries := 0
			testenv.Must(t, idemkafka.Run(ctx, joinInMemory(t, "batch"), func(ctx context.Context, _ *kgo.Record) idemqueue.Decision {
				deliveries++
				if deliveries == 1 {
					go handleBatch(t.Context())
				}
				synctest.Wait()
				d := handleBatch(ctx)
				if d.Action == idemqueue.Ack {
					stop()
				}
				return d
			}, dropDead))
			if deliveries > keys+1 || runs != keys {
				t.Errorf("got %d deliveries and %d runs, want at most %d and %d", deliveries, runs, keys+1, keys)
			}
		})
	}
}

func TestRunStopsWaitingForAKeyWhenItLosesThePartition(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()

		op := stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce)
		handle, err := idemqueue.Handler(op, "charge", idem.KeyOf(func(id string) string { return id }), func(context.Context, string) error {
			<-ctx.Done()
			return nil
		})
		testenv.Must(t, err)
		go handle(ctx, "duplicate")
		synctest.Wait()

		client := joinInMemory(t, "duplicate")
		var lost time.Time
		testenv.Must(t, idemkafka.Run(ctx, client, func(ctx context.Context, r *kgo.Record) idemqueue.Decision {
			if lost.IsZero() {
				lost = time.Now()
				client.PurgeTopicsFromConsuming("orders")
				client.AddConsumeTopics("orders")
			} else {
				stop()
			}
			return handle(ctx, string(r.Value))
		}, dropDead))
		if got := time.Since(lost); got >= idem.DefaultLeaseTTL {
			t.Errorf("fetched again after %v, want less than a lease", got)
		}
	})
}
