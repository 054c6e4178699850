// Package tests_test checks when Resume runs a pending call, on SQLite, PostgreSQL, MySQL, and Redis.
package tests_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/leaks"
	"github.com/idem-go/idem/internal/testenv/servers/bubblestore"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestMain(m *testing.M) { leaks.VerifyTestMain(m) }

const (
	lease  = time.Minute
	window = 23 * time.Hour
)

var (
	errUnavailable = errors.New("the provider is unavailable")
	byID           = idem.KeyOf(strings.Clone)
)

// provider counts requests by order. It refuses them until a test says otherwise.
type provider struct {
	mu       sync.Mutex
	respond  func(order string) error
	requests map[string]int
	paid     map[string]int
}

func newProvider() *provider {
	return &provider{respond: refuse, requests: map[string]int{}, paid: map[string]int{}}
}

func refuse(string) error { return errUnavailable }
func accept(string) error { return nil }

func (p *provider) set(respond func(order string) error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.respond = respond
}

func (p *provider) charge(order string) error {
	p.mu.Lock()
	p.requests[order]++
	respond := p.respond
	p.mu.Unlock()

	if err := respond(order); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.paid[order]++
	return nil
}

func (p *provider) requestsFor(order string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.requests[order]
}

func (p *provider) wantRequests(t *testing.T, order string, want int) {
	t.Helper()
	if got := p.requestsFor(order); got != want {
		t.Errorf("the provider received %d requests for %s, want %d", got, order, want)
	}
}

func (p *provider) wantPaid(t *testing.T, orders ...string) {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, order := range orders {
		if p.paid[order] != 1 {
			t.Errorf("%s was paid %d times in %d requests, want once", order, p.paid[order], p.requests[order])
		}
	}
}

// hang returns a response that doesn't arrive until the test ends, whatever its context says.
func hang(t *testing.T) func(string) error {
	t.Helper()
	return func(string) error {
		<-t.Context().Done()
		return errUnavailable
	}
}

// process is one replica of a service, with default settings apart from its lease.
type process struct {
	t     *testing.T
	store *bubblestore.Store
	op    *idem.Operation
	log   testenv.Log
}

func start(t *testing.T, store *bubblestore.Store, opts ...idem.OperationOption) *process {
	t.Helper()
	p := &process{t: t, store: store.NewProcess()}
	p.op = stores.Operation(t, "payments", p.store, idem.AtLeastOnce, append(opts, idem.WithLeaseTTL(lease), idem.WithLogger(p.log.Logger()))...)
	t.Cleanup(func() { testenv.Must(t, p.op.Drain(context.Background())) })
	return p
}

// wrap returns a function that reserves the stock in one step, and charges in another.
func (p *process) wrap(name string, cards *provider, kind idem.WrapOption) (pay func(orders ...string) error) {
	p.t.Helper()
	call, err := idem.Wrap(p.op, name, byID, func(ctx context.Context, order string) (bool, error) {
		if _, err := idem.Step(ctx, "reserve", func(context.Context) (bool, error) { return true, nil }); err != nil {
			return false, err
		}
		return idem.Step(ctx, "charge", func(context.Context) (bool, error) { return true, cards.charge(order) })
	}, kind)
	testenv.Must(p.t, err)

	return func(orders ...string) (err error) {
		for _, order := range orders {
			_, err = call(p.t.Context(), order)
		}
		return err
	}
}

func (p *process) charge(cards *provider) (pay func(orders ...string) error) {
	p.t.Helper()
	return p.wrap("charge", cards, idem.UntilDone())
}

// resume runs Resume until the test ends.
func (p *process) resume() { runInBackground(p.t, p.op.Resume) }

func runInBackground(t *testing.T, resume func(context.Context) error) {
	t.Helper()
	var loop sync.WaitGroup
	loop.Go(func() {
		if err := resume(t.Context()); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(loop.Wait)
}

// resumeAfter lets time pass, and then resumes what's due. Unlike Resume, it doesn't poll meanwhile.
func (p *process) resumeAfter(d time.Duration) {
	p.t.Helper()
	time.Sleep(d)
	testenv.Must(p.t, p.op.ResumeOnce(p.t.Context()))
}

func (p *process) wantUnknown(want int) {
	p.t.Helper()
	got := 0
	for _, err := range p.op.Unknown(p.t.Context()) {
		testenv.Must(p.t, err)
		got++
	}
	if got != want {
		p.t.Errorf("got %d unknown outcomes, want %d", got, want)
	}
}

func (p *process) recordNotRun(order string) {
	p.t.Helper()
	testenv.Must(p.t, p.op.Resolve(p.t.Context(), order, idem.NotRun(), idem.WithScope("charge")))
}

// onlyRecord returns the record of the one call or job whose key is id.
func onlyRecord(t *testing.T, store *bubblestore.Store, id string) *driver.Record {
	t.Helper()
	var found []driver.Record
	for p := (driver.ListParams{Limit: 1000}); ; {
		page, err := store.List(t.Context(), p)
		testenv.Must(t, err)
		for _, r := range page.Records {
			if r.Key.ID == id {
				found = append(found, r)
			}
		}
		if p.After = page.Next; p.After == "" {
			break
		}
	}
	if len(found) != 1 {
		t.Fatalf("got %d records for %s, want 1", len(found), id)
	}
	return &found[0]
}

func orders(n int) []string {
	all := make([]string, n)
	for i := range all {
		all[i] = "order-" + strconv.Itoa(i+1)
	}
	return all
}

// times repeats an order, as an impatient client does.
func times(n int, order string) []string { return strings.Fields(strings.Repeat(order+" ", n)) }
