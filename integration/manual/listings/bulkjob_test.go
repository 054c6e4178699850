package listings_test

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/overload"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func chargeAll(ctx context.Context, orders []int, chargeOnce func(context.Context, int) (int, error)) error {
	var workers errgroup.Group
	workers.SetLimit(200)
	for _, order := range orders {
		workers.Go(func() error {
			for {
				_, err := chargeOnce(ctx, order)
				if !errors.Is(err, idem.ErrOverloaded) {
					return err
				}
			}
		})
	}
	err := workers.Wait() // the first error, once every order was tried
	return err
}

// bulkJob charges orders through a store that serves ten requests a second, which is too few for
// its workers.
type bulkJob struct {
	chargeOnce func(context.Context, int) (int, error)
	orders     []int

	charges  [400]atomic.Int64 // by order
	refusals atomic.Int64
}

const declinedOrder = 7

var errOrderDeclined = idem.Permanent(errors.New("declined"))

func newBulkJob(t *testing.T) *bulkJob {
	t.Helper()
	job := new(bulkJob)
	for order := range job.charges {
		job.orders = append(job.orders, order)
	}
	payments := stores.Operation(t, "payments", overload.NewPool(t, 1, 100*time.Millisecond), idem.AtMostOnce, idem.WithLoadShedding(time.Second),
		idem.WithObserver(idem.Observer{End: func(_ context.Context, _ idem.Info, err error, _ time.Duration) {
			if errors.Is(err, idem.ErrOverloaded) {
				job.refusals.Add(1)
			}
		}}))
	t.Cleanup(func() { testenv.Must(t, payments.Drain(context.WithoutCancel(t.Context()))) })

	var err error
	job.chargeOnce, err = idem.Wrap(payments, "charge", idem.KeyOf(strconv.Itoa), func(_ context.Context, order int) (int, error) {
		job.charges[order].Add(1)
		if order == declinedOrder {
			return 0, errOrderDeclined
		}
		return order, nil
	})
	testenv.Must(t, err)
	return job
}

func (job *bulkJob) wantEachOrderChargedOnce(t *testing.T) {
	t.Helper()
	for order := range job.charges {
		if got := job.charges[order].Load(); got != 1 {
			t.Errorf("order %d: got %d charges, want 1", order, got)
		}
	}
}

func TestBulkJobChargesEachOrderOnceAtTheStoresCapacity(t *testing.T) {
	t.Parallel()
	wantListings(t, "../reference/store-failures.md", "bulkjob_test.go", "errgroup.Group")
	synctest.Test(t, func(t *testing.T) {
		const timeAtCapacity = 80 * time.Second // two requests for each order
		job := newBulkJob(t)
		began := time.Now()
		testenv.WantMessage(t, chargeAll(t.Context(), job.orders, job.chargeOnce), "declined")
		if took := time.Since(began); took > timeAtCapacity*10/9 || job.refusals.Load() == 0 {
			t.Errorf("the job took %v with %d refusals, want about %v with some", took, job.refusals.Load(), timeAtCapacity)
		}

		time.Sleep(7 * 24 * time.Hour)
		testenv.WantMessage(t, chargeAll(t.Context(), job.orders, job.chargeOnce), "declined")
		job.wantEachOrderChargedOnce(t)
	})
}

func TestCanceledBulkJobStopsAndCanBeRunAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		job := newBulkJob(t)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		began := time.Now()
		if err := chargeAll(ctx, job.orders, job.chargeOnce); err == nil || time.Since(began) > 11*time.Second {
			t.Errorf("got %v after %v, want an error soon after the deadline", err, time.Since(began))
		}

		time.Sleep(time.Minute)
		testenv.WantMessage(t, chargeAll(t.Context(), job.orders, job.chargeOnce), "declined")
		job.wantEachOrderChargedOnce(t)
	})
}

// batchedClaims grants claims without using the pool, as large batches nearly do. Renewals still
// need a connection each.
type batchedClaims struct{ *overload.Pool }

func (s batchedClaims) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	return s.Driver.Claim(ctx, p)
}

func TestFloodOfSlowFunctionsKeepsItsLeasesOnlyWithinTheManualsLimit(t *testing.T) {
	t.Parallel()
	const (
		connections, writeTime = 2, 100 * time.Millisecond
		requestsPerCall        = 2
		manualsLimit           = int(idem.DefaultLeaseTTL / 4 * connections / writeTime / requestsPerCall)
		unlimited              = 1000
	)
	for limit, wantLosses := range map[int]bool{manualsLimit: false, unlimited: true} {
		synctest.Test(t, func(t *testing.T) {
			store := batchedClaims{overload.NewPool(t, connections, writeTime)}
			payments := stores.Operation(t, "payments", store, idem.AtLeastOnce, idem.WithLoadShedding(time.Second))
			var lostLeases atomic.Int64
			var calls sync.WaitGroup
			for i := range limit {
				calls.Go(func() {
					_ = idem.Do(t.Context(), strconv.Itoa(i), func(ctx context.Context) error {
						time.Sleep(45 * time.Second)
						if ctx.Err() != nil {
							lostLeases.Add(1)
						}
						return nil
					}, idem.On(payments))
				})
			}
			calls.Wait()
			testenv.Must(t, payments.Drain(t.Context()))
			if got := lostLeases.Load(); got > 0 != wantLosses {
				t.Errorf("with %d calls at once, %d leases were lost; want losses: %t", limit, got, wantLosses)
			}
		})
	}
}
