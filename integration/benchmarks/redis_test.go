package benchmarks_test

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem"
	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// These two scripts are the minimum for a first call. They store a marker with the token of the
// owner, and replace it by the result if the token is still there. They have no fences, no
// fingerprints, no states, and do not use the server's clock.
var (
	rawClaim    = rueidis.NewLuaScript(`return redis.call('SET', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2], 'GET')`)
	rawComplete = rueidis.NewLuaScript(`if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('SET', KEYS[1], ARGV[2], 'PX', ARGV[3]) end`)
)

const rawOutcome = "an outcome of 30 bytes, or so."

// redis makes the same calls with idem and with the two scripts.
type redis struct {
	client rueidis.Client
	op     *idem.Operation
	run    string
	keys   atomic.Int64
}

func openRedis(b *testing.B, g idem.Guarantee, delay time.Duration) *redis {
	b.Helper()
	addr := os.Getenv("IDEM_TEST_REDIS")
	if addr == "" {
		b.Skip("IDEM_TEST_REDIS is not set: run `make bench`")
	}
	client, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{delayed(b, addr, delay)}})
	testenv.Must(b, err)
	b.Cleanup(client.Close)
	var id [6]byte
	_, _ = rand.Read(id[:]) // never fails
	r := &redis{client: client, run: "bench-" + hex.EncodeToString(id[:]) + ":"}
	b.Cleanup(func() { r.clean(b) })
	store, err := idemredis.New(client, idemredis.WithPrefix(r.run))
	testenv.Must(b, err)
	r.op = stores.Operation(b, "payments", store, g)
	return r
}

// clean removes the stored records, because some of them would stay for ever.
func (r *redis) clean(b *testing.B) {
	b.Helper()
	ctx := context.Background() // the context of the benchmark has already ended
	for cursor := uint64(0); ; {
		page, err := r.client.Do(ctx, r.client.B().Scan().Cursor(cursor).Match(r.run+"*").Count(10_000).Build()).AsScanEntry()
		if err == nil && len(page.Elements) > 0 {
			err = r.client.Do(ctx, r.client.B().Unlink().Key(page.Elements...).Build()).Error()
		}
		if err != nil {
			b.Error(err)
			return
		}
		if cursor = page.Cursor; cursor == 0 {
			return
		}
	}
}

func (r *redis) key() string { return strconv.FormatInt(r.keys.Add(1), 10) }

func (r *redis) first(ctx context.Context) error {
	_, err := idem.Execute(ctx, r.key(), charge, idem.On(r.op))
	return err
}

func (r *redis) rawFirst(ctx context.Context) error {
	key, token := r.run+"raw:"+r.key(), rand.Text()
	err := rawClaim.Exec(ctx, r.client, []string{key}, []string{token, "30000"}).Error()
	if err != nil && !rueidis.IsRedisNil(err) {
		return err
	}
	return rawComplete.Exec(ctx, r.client, []string{key}, []string{token, rawOutcome, "60000"}).Error()
}

// replayed is the number of keys that are replayed. There are many, because concurrent calls of the
// same key in one process share their answer, and would not ask the store.
const replayed = 4096

func (r *redis) replay(ctx context.Context) error {
	_, err := idem.Execute(ctx, "done-"+strconv.FormatInt(r.keys.Add(1)%replayed, 10), charge, idem.On(r.op))
	return err
}

func (r *redis) rawReplay(ctx context.Context) error {
	key := r.run + "raw-done-" + strconv.FormatInt(r.keys.Add(1)%replayed, 10)
	_, err := r.client.Do(ctx, r.client.B().Get().Key(key).Build()).AsBytes()
	return err
}

// fill stores the outcomes that are replayed later.
func (r *redis) fill(ctx context.Context) error {
	var commands rueidis.Commands
	for i := range replayed {
		key := r.run + "raw-done-" + strconv.Itoa(i)
		commands = append(commands, r.client.B().Set().Key(key).Value(rawOutcome).ExSeconds(600).Build())
	}
	for _, res := range r.client.DoMulti(ctx, commands...) {
		if err := res.Error(); err != nil {
			return err
		}
	}
	var wg sync.WaitGroup
	failures := make(chan error, 64)
	for range cap(failures) {
		wg.Go(func() {
			for range replayed / cap(failures) {
				if err := r.replay(ctx); err != nil {
					failures <- err
					return
				}
			}
		})
	}
	wg.Wait()
	close(failures)
	return <-failures
}

// BenchmarkRedis compares idem with the minimum that an engineer would write instead. See
// compareTurns for the metrics.
func BenchmarkRedis(b *testing.B) {
	for _, bench := range []struct {
		name      string
		guarantee idem.Guarantee
		idem, raw func(*redis, context.Context) error
	}{
		{"first", idem.AtLeastOnce, (*redis).first, (*redis).rawFirst},
		{"at-most-once", idem.AtMostOnce, (*redis).first, (*redis).rawFirst},
		{"replay", idem.AtLeastOnce, (*redis).replay, (*redis).rawReplay},
	} {
		for _, network := range []struct {
			name    string
			delay   time.Duration
			callers []int
		}{{"loopback", 0, []int{1, 64}}, {"1ms", time.Millisecond, []int{1}}} {
			for _, callers := range network.callers {
				b.Run(bench.name+"/"+network.name+"/"+strconv.Itoa(callers), func(b *testing.B) {
					r := openRedis(b, bench.guarantee, network.delay)
					if bench.name == "replay" {
						if err := r.fill(b.Context()); err != nil {
							b.Fatal(err)
						}
					}
					compareTurns(b, callers,
						func(ctx context.Context) error { return bench.idem(r, ctx) },
						func(ctx context.Context) error { return bench.raw(r, ctx) })
				})
			}
		}
	}
}
