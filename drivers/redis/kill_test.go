package idemredis_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// size returns the value of the environment variable IDEM_TEST_SIZE, or 1. It makes heavy tests
// longer; 10 is a long run.
func size() int {
	n, err := strconv.Atoi(os.Getenv("IDEM_TEST_SIZE"))
	if err != nil || n < 1 {
		return 1
	}
	return n
}

// ledger counts the effects of each key, and remembers the results that callers got.
type ledger struct {
	mu      sync.Mutex
	calls   int
	effects map[string]int
	results map[string]map[string]bool
}

func (l *ledger) effect(key string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.effects[key]++
	return fmt.Sprint(key, " #", l.effects[key])
}

func (l *ledger) answer(key, value string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.calls++
	if l.results[key] == nil {
		l.results[key] = make(map[string]bool)
	}
	l.results[key][value] = true
}

// load describes a group of callers that use the same keys while the disturb function runs.
type load struct {
	callers int
	op      *idem.Operation
	disturb func()
}

// keysARound is the number of keys in a round. Every caller calls all keys of a round, in random
// order.
const keysARound = 100

// run returns the ledger after disturb has returned and all callers have final answers.
func (l load) run(t *testing.T) *ledger {
	t.Helper()
	book := &ledger{effects: make(map[string]int), results: make(map[string]map[string]bool)}
	over := make(chan struct{})
	go func() {
		defer close(over)
		l.disturb()
	}()
	parallel(l.callers, func(caller int) {
		r := rand.New(rand.NewPCG(uint64(caller), 7))
		for round := 0; ; round++ {
			for _, i := range r.Perm(keysARound) {
				l.callUntilFinal(t, book, fmt.Sprint("key ", round, ".", i))
			}
			select {
			case <-over:
				return
			default:
			}
		}
	})
	return book
}

// callUntilFinal retries Execute with the key until it returns a result or a final
// ErrOutcomeUnknown.
func (l load) callUntilFinal(t *testing.T, book *ledger, key string) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		value, err := idem.Execute(ctx, key, func(context.Context) (string, error) {
			return book.effect(key), nil
		}, idem.On(l.op))
		cancel()
		e, typed := errors.AsType[*idem.Error](err)
		switch {
		case err == nil:
			book.answer(key, value)
			return
		case !typed:
			t.Errorf("%s returned %v, which is not an idem.Error", key, err)
			return
		case errors.Is(err, idem.ErrOutcomeUnknown) && e.Final:
			return
		case time.Now().After(deadline):
			t.Errorf("%s still returns %v after a minute", key, err)
			return
		}
		time.Sleep(min(e.RetryAfter, 50*time.Millisecond))
	}
}

// check checks that every result came from a run of the function, and that no key had more than
// limit effects. If limit is 0, there may be any number.
func (b *ledger) check(t *testing.T, limit int) {
	t.Helper()
	again, answers := 0, 0
	for key, n := range b.effects {
		again += n - 1
		if limit > 0 && n > limit {
			t.Errorf("%s has %d effects", key, n)
		}
	}
	for key, results := range b.results {
		for value := range results {
			answers++
			known := false
			for k := range b.effects[key] {
				known = known || value == fmt.Sprint(key, " #", k+1)
			}
			if !known {
				t.Errorf("%s returned %q, but no run of the function did", key, value)
			}
		}
	}
	t.Logf("%s: %d calls of %d keys, %d different results, %d repeated effects", t.Name(), b.calls, len(b.effects), answers, again)
}

// TestCallsWhileTheServerIsKilled kills and restarts a server that loses no acknowledged writes,
// while callers use it.
func TestCallsWhileTheServerIsKilled(t *testing.T) {
	t.Parallel()
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce} {
		t.Run(g.String(), func(t *testing.T) {
			t.Parallel()
			server := spawn(t, durable...)
			o := server.options()
			o.ConnWriteTimeout = 2 * time.Second
			client, err := rueidis.NewClient(o)
			testenv.Must(t, err)
			t.Cleanup(client.Close)
			s := setupOn(t, client)
			op := stores.Operation(t, "payments", s.Store, g, idem.WithLeaseTTL(2*time.Second), idem.WithWait(10*time.Second))
			book := load{callers: 16, op: op, disturb: func() {
				for range 3 * size() {
					time.Sleep(100 * time.Millisecond)
					server.kill()
					server.start()
				}
			}}.run(t)
			book.check(t, limitOf(g))
		})
	}
}

// limitOf returns how many effects a key may have; 0 means any number.
func limitOf(g idem.Guarantee) int {
	if g == idem.AtMostOnce {
		return 1
	}
	return 0
}
