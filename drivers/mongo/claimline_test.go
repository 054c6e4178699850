package idemmongo

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestLineLimitsClaimsOnlyWhileReadsAreSlow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		line := newClaimLine()
		ctx, cancel := context.WithCancel(t.Context())
		var admitted atomic.Int64
		leaves := make(chan func(), 10*leastClaims)
		arrive := func(n int) {
			for range n {
				go func() {
					if leave, err := line.enter(ctx); err == nil {
						admitted.Add(1)
						leaves <- leave
					} else if !errors.Is(err, context.Canceled) {
						t.Error(err)
					}
				}()
			}
		}
		want := func(when string, n int64) {
			t.Helper()
			synctest.Wait()
			if got := admitted.Swap(0); got != n {
				t.Errorf("%s, %d claims were admitted, want %d", when, got, n)
			}
		}

		arrive(2 * leastClaims)
		want("at first", 2*leastClaims)

		line.observeRead(slowClaimRead)
		arrive(leastClaims)
		want("after a slow read", 0)

		for range leastClaims + 3 {
			leave := <-leaves
			leave()
			leave()
		}
		want("after others left", 3)

		line.observeRead(time.Millisecond)
		want("after a prompt read", 1)

		cancel()
		synctest.Wait()
		for len(leaves) > 0 {
			(<-leaves)()
		}
		if line.running != 0 || line.waiting.Len() != 0 {
			t.Errorf("%d claims are running and %d waiting, want none", line.running, line.waiting.Len())
		}
	})
}
