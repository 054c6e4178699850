package conformance

import (
	"context"
	"slices"
	"sync"
	"testing"

	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
)

var silenceFaults = []fault{
	{name: "keeps using an unresponsive connection", harness: withWire(wireFault{keepsConnection: true})},
	{name: "leaves its dead transaction open", harness: withWire(wireFault{keepsTransaction: true})},
	{name: "assumes that a claim with no response changed nothing", harness: withWire(wireFault{blamesTheStore: true})},
}

func TestDriverThatReplacesItsSilentConnectionPasses(t *testing.T) {
	t.Parallel()
	h := fault{harness: withWire(wireFault{})}.harnessFor(true)
	for _, c := range hungConnectionCases {
		if r := c.execute(t, h); r.Failed() || r.Skipped() {
			t.Errorf("%s did not pass:\n%s", c.name, r.text())
		}
	}
}

type wireFault struct{ keepsConnection, keepsTransaction, blamesTheStore bool }

func withWire(f wireFault) func(*Harness) {
	return func(h *Harness) {
		h.Remote = func(_ testing.TB, d driver.Driver) (driver.Driver, Network) {
			w := &wire{Driver: d, store: d.(*mutant), wireFault: f}
			return w, w
		}
	}
}

// wire is a client with one connection to a mutant, and the network between them.
type wire struct {
	driver.Driver
	wireFault

	store *mutant

	mu       sync.Mutex
	old, all []faults.Direction // the silence of the open connection, and of new ones
	held     []func()           // requests that have not arrived
}

func (w *wire) Silence(directions ...faults.Direction) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.old = directions
}

func (w *wire) SilenceAll(directions ...faults.Direction) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.old, w.all = directions, directions
}

func (w *wire) Deliver() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, request := range w.held {
		request()
	}
	w.old, w.all, w.held = nil, nil, nil
}

// silence returns the silence of the connection. After a silent request, the client opens a new
// one.
func (w *wire) silence() []faults.Direction {
	w.mu.Lock()
	defer w.mu.Unlock()
	silent := w.old
	if !w.keepsConnection {
		w.old = w.all
	}
	return silent
}

func overWire[P, R any](ctx context.Context, w *wire, request func(context.Context, P) (R, error), p P) (none R, err error) {
	silent := w.silence()
	send := func() { _, _ = request(context.WithoutCancel(ctx), p) }
	switch {
	case len(silent) == 0:
		return request(ctx, p)
	case slices.Contains(silent, faults.ToServer):
		w.mu.Lock()
		w.held = append(w.held, send)
		w.mu.Unlock()
	default:
		send()
	}

	<-ctx.Done()
	if w.blamesTheStore {
		return none, driver.ErrBusy
	}
	return none, ctx.Err()
}

func (w *wire) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	return overWire(ctx, w, w.Driver.Claim, p)
}

func (w *wire) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	return overWire(ctx, w, w.Driver.Complete, p)
}

func (w *wire) Renew(ctx context.Context, p driver.RenewParams) (driver.RenewResult, error) {
	return overWire(ctx, w, w.Driver.Renew, p)
}

func (w *wire) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	return w.store.Transact(ctx, p, func(tx context.Context, claim driver.ClaimResult) (driver.CompleteParams, error) {
		done, err := fn(tx, claim)
		if len(w.silence()) == 0 {
			return done, err
		}
		if w.keepsTransaction {
			<-ctx.Done()
		}
		return done, driver.ErrConflict
	})
}
