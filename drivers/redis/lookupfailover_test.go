package idemredis_test

import (
	"context"
	"errors"
	"maps"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem"
	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// keylessBank pays every request, and loses its first reply for each key.
type keylessBank struct {
	mu       sync.Mutex
	payments map[string]int
	wasPaid  chan struct{} // closed at the first payment
}

func (b *keylessBank) send(_ context.Context, key string) (bool, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.payments) == 0 {
		close(b.wasPaid)
	}
	if b.payments[key]++; b.payments[key] == 1 {
		return false, errors.New("no response")
	}
	return true, nil
}

func (b *keylessBank) find(_ context.Context, key string) (result, found bool, _ error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return true, b.payments[key] > 0, nil
}

// TestLookupsPayOnceThroughAFailover kills a master while payouts begin. It takes over a minute, because
// that's how long a lookup waits.
func TestLookupsPayOnceThroughAFailover(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "masters that are killed under load")
	for name, start := range map[string]func(testing.TB) *group{"Sentinel": sentinelGroup, "cluster": clusterGroup} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			group, bank := start(t), &keylessBank{payments: map[string]int{}, wasPaid: make(chan struct{})}
			s := setupOn(t, dial(t, group.options), idemredis.WithWaitReplicas(group.replicas, time.Second))
			op := stores.Operation(t, "payouts", s.Store, idem.AtLeastOnce, idem.WithLeaseTTL(2*time.Second))
			pay, err := idem.Wrap(op, "pay", idem.KeyOf(strings.Clone), func(ctx context.Context, _ string) (bool, error) {
				return idem.StepWithLookup(ctx, "pay", idem.Provider{KeyPurpose: "bank", SearchLag: time.Second}, bank.send, bank.find)
			}, idem.UntilDone(), idem.WithoutFingerprint())
			testenv.Must(t, err)

			const sellers = 60
			var payouts sync.WaitGroup
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			defer cancel()
			for i := range sellers {
				payouts.Go(func() {
					time.Sleep(time.Duration(i) * 5 * time.Millisecond)
					for testenv.ErrorOf(pay(ctx, strconv.Itoa(i))) != nil && ctx.Err() == nil {
						time.Sleep(2 * time.Second)
					}
				})
			}
			<-bank.wasPaid
			group.replaceMaster()
			payouts.Wait()

			testenv.Must(t, ctx.Err())
			paidOnce := maps.Clone(bank.payments)
			maps.DeleteFunc(paidOnce, func(_ string, n int) bool { return n != 1 })
			if len(paidOnce) != sellers {
				t.Errorf("got the payments %v, want one for each of %d sellers", bank.payments, sellers)
			}
		})
	}
}
