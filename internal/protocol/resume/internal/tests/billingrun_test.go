package tests_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// This is a scale model of 100,000 debits whose lookups take 200 ms. Slower lookups make a smaller backlog last for
// minutes too, and the tests count lookups instead of seconds.
const (
	billedDebits = 1000
	lookupTime   = time.Second

	// maxLookupsAhead allows for a page of 50 keys, and for the lookups that begin in the seconds around it.
	maxLookupsAhead = 75
)

// billingRun is a function whose debits are all due for a routine lookup. Its cards fail once, or hang forever.
type billingRun struct {
	t     *testing.T
	store driver.Driver
	op    *idem.Operation
	log   testenv.Log
	pay   func(context.Context, string) (bool, error)

	mu           sync.Mutex
	lookups      int
	isCleared    map[string]bool
	duringLookup func(order string)
	requests     map[string]int
	paid         chan int // receives the number of lookups so far, whenever an order is paid
}

func newBillingRun(t *testing.T, debits int) *billingRun {
	t.Helper()
	b := &billingRun{t: t, store: stores.Memory(t), isCleared: map[string]bool{}, requests: map[string]int{}, paid: make(chan int, debits)}
	b.op = stores.Operation(t, "payments", b.store, idem.AtLeastOnce,
		idem.WithRetention(idem.RetainForever), idem.WithRerunWindow(window), idem.WithLogger(b.log.Logger()))
	var err error
	b.pay, err = idem.Wrap(b.op, "charge", byID, func(ctx context.Context, order string) (bool, error) {
		isPaid, err := idem.StepWithLookup(ctx, "charge", idem.Provider{KeyPurpose: "provider", Deduplicates: true, SearchLag: time.Hour},
			func(context.Context, string) (bool, error) { return true, b.send(order) },
			func(context.Context, string) (bool, bool, error) { return true, isDebit(order), b.find(order) })
		if err == nil {
			b.paid <- b.lookupsSoFar()
		}
		return isPaid, err
	}, idem.UntilDone())
	testenv.Must(t, err)

	for i := range debits {
		_, _ = b.pay(t.Context(), "debit-"+strconv.Itoa(i))
		time.Sleep(time.Millisecond)
	}
	return b
}

func isDebit(order string) bool { return strings.HasPrefix(order, "debit-") }

func (b *billingRun) send(order string) error {
	b.mu.Lock()
	b.requests[order]++
	isFirst := b.requests[order] == 1
	b.mu.Unlock()

	switch {
	case isDebit(order):
		return &idem.Waiting{ID: order}
	case isFirst:
		return errUnavailable
	case strings.HasPrefix(order, "hanging-"):
		time.Sleep(20 * time.Second)
		return errUnavailable
	}
	return nil
}

func (b *billingRun) find(order string) error {
	if !isDebit(order) {
		return nil
	}
	b.mu.Lock()
	b.lookups++
	isCleared, during := b.isCleared[order], b.duringLookup
	b.mu.Unlock()

	if during != nil {
		during(order)
	}
	if time.Sleep(lookupTime); isCleared {
		return nil
	}
	return &idem.Waiting{ID: order}
}

func (b *billingRun) lookupsSoFar() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.lookups
}

// fallBehind starts Resume once every lookup is due, and returns when it has been behind for a while.
func (b *billingRun) fallBehind() {
	time.Sleep(3 * time.Hour)
	var loop sync.WaitGroup
	loop.Go(func() { _ = b.op.Resume(b.t.Context()) })
	b.t.Cleanup(loop.Wait)
	time.Sleep(10 * time.Second)
}

// webhook returns how many lookups came before it.
func (b *billingRun) webhook(order string) int {
	b.mu.Lock()
	b.isCleared[order] = true
	b.mu.Unlock()
	if err := b.op.Wake(b.t.Context(), "charge", order); err != nil {
		b.t.Error(err)
	}
	return b.lookupsSoFar()
}

func (b *billingRun) wantPaidWithin(limit, lookupsBefore int) {
	b.t.Helper()
	ahead := <-b.paid - lookupsBefore
	if b.t.Logf("the payment waited for %d lookups", ahead); ahead > limit {
		b.t.Errorf("got %d lookups ahead of the payment, want at most %d", ahead, limit)
	}
}

func TestWebhookPassesTheLookupsOfABillingRun(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBillingRun(t, billedDebits)
		b.fallBehind()
		for _, position := range []int{billedDebits - 1, billedDebits / 2, 0} {
			b.wantPaidWithin(maxLookupsAhead, b.webhook("debit-"+strconv.Itoa(position)))
		}
	})
}

func TestWebhookDuringItsPaymentsOwnLookupIsKeptAndPassesTheOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, woken := newBillingRun(t, billedDebits), make(chan int, 1)
		wake := sync.OnceFunc(func() { woken <- b.webhook("debit-200") })
		b.duringLookup = func(order string) {
			if order == "debit-200" {
				wake()
			}
		}
		b.fallBehind()
		b.wantPaidWithin(2*maxLookupsAhead, <-woken) // one look ahead may only notice the wake
	})
}

func TestFailedCardPassesTheLookupsOfABillingRun(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBillingRun(t, billedDebits)
		b.fallBehind()
		if _, err := b.pay(t.Context(), "card-1"); !errors.Is(err, idem.ErrPending) {
			t.Fatalf("got %v, want a pending card", err)
		}
		b.wantPaidWithin(3*maxLookupsAhead, b.lookupsSoFar()) // it has its own pause first
	})
}

func TestCardsThatHangDoNotStarveLookupsWhoseBacklogIsLogged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBillingRun(t, billedDebits)
		b.fallBehind()
		time.Sleep(time.Minute)
		b.log.WantLines(t, 1, "waited a minute for their turn")

		for i := range 100 {
			_, _ = b.pay(t.Context(), "hanging-"+strconv.Itoa(i))
		}
		if time.Sleep(5 * time.Minute); b.lookupsSoFar() < billedDebits {
			t.Errorf("got %d lookups, want %d", b.lookupsSoFar(), billedDebits)
		}
	})
}

func TestRetryOfAFunctionRunsItsFailedCallsBeforeItsRoutineLookups(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const debits = 200
		b := newBillingRun(t, debits)
		_, _ = b.pay(t.Context(), "other-card") // its key comes after the debits'

		var order []string
		recording := &claimRecorder{Driver: b.store, see: func(key driver.Key) {
			b.mu.Lock()
			defer b.mu.Unlock()
			order = append(order, key.ID)
		}}
		n, err := admin.New(recording, func(context.Context, admin.Change) {}).
			RunPendingCalls(t.Context(), admin.Selection{Operation: "payments", Function: "charge"}, providerIsBack)
		if n != debits+1 || err != nil || order[0] != "other-card" {
			t.Errorf("got %d due calls and %v, beginning with %q, want %d, beginning with the card", n, err, order[:min(len(order), 3)], debits+1)
		}
	})
}

type claimRecorder struct {
	driver.Driver

	see func(driver.Key)
}

func (r *claimRecorder) Unwrap() driver.Driver { return r.Driver }

func (r *claimRecorder) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	r.see(p.Key)
	return r.Driver.Claim(ctx, p)
}
