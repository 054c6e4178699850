package listings_test

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

type Renewal struct{ Month, Customer string }

func startBilling(t *testing.T, store driver.Driver, renew func(context.Context, Renewal) error) (*idem.Operation, func(context.Context, []Renewal) error) {
	t.Helper()
	billing, err := idem.New("billing", store, idem.AtLeastOnce,
		idem.WithConcurrentJobs(10), idem.WithRetention(62*24*time.Hour)) // longer than anyone enqueues a month's renewals
	testenv.Must(t, err)
	key := idem.KeyOf(func(r Renewal) string { return idem.JoinKey(r.Month, r.Customer) })
	renewAll, err := idem.LaterBatch(billing, "renew", key, renew)
	testenv.Must(t, err)
	return billing, renewAll
}

// See "Run many jobs" in use-steps-and-jobs.md.
func TestBillingRunRenewsEachCustomerOnceWithinTheProvidersLimit(t *testing.T) {
	t.Parallel()
	wantListings(t, "use-steps-and-jobs.md", "billing_test.go", "idem.LaterBatch(")
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var running, most, renewed int
		renew := func(ctx context.Context, r Renewal) error {
			mu.Lock()
			running++
			most = max(most, running)
			mu.Unlock()
			time.Sleep(time.Second)

			mu.Lock()
			defer mu.Unlock()
			running--
			switch attempt, _ := idem.FromContext(ctx); {
			case r.Customer == "0":
				return idem.Permanent(errors.New("declined"))
			case r.Customer == "1" && attempt.Number() == 1:
				return context.DeadlineExceeded
			}
			renewed++
			return nil
		}

		store := stores.Memory(t)
		var renewals []Renewal
		for i := range 30 {
			renewals = append(renewals, Renewal{Month: "2027-01", Customer: strconv.Itoa(i)})
		}
		for range 3 { // a new process enqueues the month's renewals again and again
			billing, renewAll := startBilling(t, store, renew)
			testenv.Must(t, errors.Join(renewAll(t.Context(), renewals), billing.Drain(t.Context())))
			time.Sleep(15 * 24 * time.Hour)
		}
		if most != 10 || renewed != 29 {
			t.Errorf("got %d renewals, up to %d at once; want 29 and 10", renewed, most)
		}
	})
}
