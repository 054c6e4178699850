package idemkv

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/kvmem"
)

const bound = 10 * time.Second

// storeWithClock returns a store whose clock is ahead of the test's, and that allows for the bound.
func storeWithClock(t *testing.T, b Backend, ahead time.Duration) *Store {
	t.Helper()
	return withoutSweeps(newStore(t, b, WithClockSkew(bound), WithClock(func() time.Time { return time.Now().Add(ahead) })))
}

// eachDifference runs a test in a bubble, with a store and with another one whose clock differs.
func eachDifference(t *testing.T, differences []time.Duration, test func(t *testing.T, first, other *Store, ahead time.Duration)) {
	t.Helper()
	for _, ahead := range differences {
		t.Run(ahead.String(), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := &kvmem.Backend{}
				test(t, storeWithClock(t, b, 0), storeWithClock(t, b, ahead), ahead)
			})
		})
	}
}

var (
	withinTheBound = []time.Duration{-bound, 0, bound}
	anyDifference  = []time.Duration{-9 * time.Minute, -bound, 0, bound, 9 * time.Minute}
)

func TestLeaseLastsAsLongAsItsOwnerCounts(t *testing.T) {
	t.Parallel()
	eachDifference(t, withinTheBound, func(t *testing.T, owner, other *Store, _ time.Duration) {
		t.Helper()
		p := atMostOnce(claimOf("order"))
		left := expect(t, owner, p, driver.DecisionClaimed).LeaseLeft
		for range 2 {
			if left != lease {
				t.Errorf("the owner has %v left, want %v", left, lease)
			}
			time.Sleep(left - clockUnit)
			expect(t, other, claimOf("order"), driver.DecisionInFlight)

			renewed, err := owner.Renew(t.Context(), driver.RenewParams{Key: p.Key, Token: p.Token, Lease: lease})
			testenv.Must(t, err)
			left = renewed.LeaseLeft
		}

		time.Sleep(left + 2*bound)
		expect(t, other, claimOf("order"), driver.DecisionUncertain)
	})
}

func TestAtMostOnceFunctionDoesNotRunAgainWithinItsRetentionLessTheSkew(t *testing.T) {
	t.Parallel()
	eachDifference(t, anyDifference, func(t *testing.T, first, other *Store, ahead time.Duration) {
		t.Helper()
		runs := 0
		call := func(s *Store, want int) {
			op, err := idem.New("payments", s, idem.AtMostOnce, idem.WithRetention(time.Hour))
			testenv.Must(t, err)
			if got, err := charge(t.Context(), op, "order", &runs); got != want || err != nil {
				t.Errorf("the call returned %d, %v; want %d", got, err, want)
			}
		}

		call(first, 1)
		time.Sleep(time.Hour - ahead - clockUnit)
		purge(t, other)
		call(other, 1)
		time.Sleep(clockUnit)
		call(other, 2)
	})
}

func TestOutdatedOwnerCannotWriteWhateverTheClocksSay(t *testing.T) {
	t.Parallel()
	eachDifference(t, anyDifference, func(t *testing.T, owner, other *Store, ahead time.Duration) {
		t.Helper()
		for _, id := range []string{"complete", "renew", "release"} {
			p := claimOf(id)
			fence := expect(t, owner, p, driver.DecisionClaimed).Fence
			time.Sleep(lease + bound - ahead)
			if next := expect(t, other, claimOf(id), driver.DecisionClaimed).Fence; next <= fence {
				t.Errorf("the fence is %d after %d, want a higher one", next, fence)
			}

			var err error
			switch id {
			case "complete":
				_, err = owner.Complete(t.Context(), completionOf(p, "outdated"))
			case "renew":
				_, err = owner.Renew(t.Context(), driver.RenewParams{Key: p.Key, Token: p.Token, Lease: lease})
			default:
				_, err = owner.Release(t.Context(), driver.ReleaseParams{Key: p.Key, Token: p.Token})
			}
			if !errors.Is(err, driver.ErrLost) {
				t.Errorf("%s returned %v, want ErrLost", id, err)
			}
		}
	})
}

func TestFenceRisesAfterAPurgeByAnotherClock(t *testing.T) {
	t.Parallel()
	eachDifference(t, anyDifference, func(t *testing.T, first, other *Store, ahead time.Duration) {
		t.Helper()
		p := claimOf("order")
		fence := expect(t, first, p, driver.DecisionClaimed).Fence
		brief := completionOf(p, "outcome")
		brief.Retention = time.Second
		complete(t, first, brief)

		time.Sleep(driver.FenceMemory - max(ahead, 0)) // the earliest time at which one of them deletes the record
		if purged := purge(t, first).Purged + purge(t, other).Purged; purged != 1 {
			t.Errorf("%d records were purged, want 1", purged)
		}
		slower := first
		if ahead < 0 {
			slower = other
		}
		if next := expect(t, slower, claimOf("order"), driver.DecisionClaimed).Fence; next <= fence {
			t.Errorf("the fence is %d after %d, want a higher one", next, fence)
		}
	})
}

func TestSlowReadDoesNotSeeARenewedLeaseExpire(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &kvmem.Backend{}
		owner := storeWithClock(t, b, 0)
		p := atMostOnce(claimOf("order"))
		expect(t, owner, p, driver.DecisionClaimed)

		slow := storeWithClock(t, hooked{b, func(_ call, send func()) error {
			send()
			_, err := owner.Renew(context.Background(), driver.RenewParams{Key: p.Key, Token: p.Token, Lease: time.Hour})
			time.Sleep(lease + 2*bound)
			return err
		}}, 0)
		expect(t, slow, claimOf("order"), driver.DecisionInFlight)
	})
}
