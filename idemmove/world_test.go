package idemmove_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/idemmove"
	"github.com/idem-go/idem/internal/driverkit/moving"
)

// remote is a memory store that passes for a server.
type remote struct {
	*idemmemory.Store

	hook     func() error // runs before and after each write
	onExport func(driver.ExportParams)
	hides    func(driver.Entry) bool // from an export
	ahead    time.Duration
	loses    bool  // the key "paid" from an import
	repeats  bool  // each entry of an export
	openTx   error // from AwaitCommits
	verify   func(driver.VerifyParams) (driver.VerifyResult, error)

	mu       sync.Mutex
	exported int
}

func (r *remote) Capabilities() driver.Capabilities {
	c := r.Store.Capabilities()
	c.Ephemeral, c.ObeysContext = false, true
	return c
}

func around[P, R any](ctx context.Context, r *remote, write func(context.Context, P) (R, error), p P) (res R, err error) {
	if r.hook == nil {
		return write(ctx, p)
	}
	if err := r.hook(); err != nil {
		return res, err
	}
	res, err = write(ctx, p)
	return res, errors.Join(err, r.hook())
}

func (r *remote) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	res, err := around(ctx, r, r.Store.Claim, p)
	res.ClaimedAt = res.ClaimedAt.Add(r.ahead)
	return res, err
}

func (r *remote) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	return around(ctx, r, r.Store.Release, p)
}

func (r *remote) Import(ctx context.Context, p driver.ImportParams) error {
	if r.loses {
		p.Entries = slices.DeleteFunc(p.Entries, func(e driver.Entry) bool { return e.Key.ID == "paid" })
	}
	keys := map[driver.Key]bool{}
	for _, e := range p.Entries {
		if keys[e.Key] {
			return fmt.Errorf("%s is in the import twice", &e)
		}
		keys[e.Key] = true
	}
	_, err := around(ctx, r, func(ctx context.Context, p driver.ImportParams) (bool, error) { return true, r.Store.Import(ctx, p) }, p)
	return err
}

// Export leaves out as much as it may.
func (r *remote) Export(ctx context.Context, p driver.ExportParams) error {
	if r.onExport != nil {
		r.onExport(p)
	}
	yield := p.Yield
	p.Yield = func(e driver.Entry) error {
		if e.State == driver.StateCompleted && e.End.Before(p.Since) || r.hides != nil && r.hides(e) {
			return nil
		}
		r.mu.Lock()
		r.exported++
		r.mu.Unlock()
		if err := yield(e); err != nil || !r.repeats {
			return err
		}
		return yield(e)
	}
	return r.Store.Export(ctx, p)
}

func (r *remote) AwaitCommits(context.Context, driver.AwaitCommitsParams) error { return r.openTx }

func (r *remote) Verify(_ context.Context, p driver.VerifyParams) (driver.VerifyResult, error) {
	if r.verify == nil {
		return driver.VerifyResult{}, nil
	}
	return r.verify(p)
}

var errDown = errors.New("the provider is down")

// world has two stores, of which the first begins with a finished call and an unfinished one.
type world struct {
	t      *testing.T
	stores [2]*idemmemory.Store
	runs   map[string]int
}

func newMemory() *idemmemory.Store {
	store, _ := idemmemory.New()
	return store
}

// inWorld runs a test on a simulated clock.
func inWorld(t *testing.T, f func(*world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, stores: [...]*idemmemory.Store{newMemory(), newMemory()}, runs: map[string]int{}}
		w.must(w.call(0, "paid"))
		_ = idem.Do(t.Context(), "unfinished", func(context.Context) error { return errDown }, idem.On(w.start(0)))
		time.Sleep(time.Minute)
		f(w)
	})
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) remote(i int) *remote { return &remote{Store: w.stores[i]} }

// start returns the operation of a process that just started.
func (w *world) start(i int, opts ...idem.OperationOption) *idem.Operation {
	op, err := idem.New("pay", w.remote(i), idem.AtLeastOnce, opts...)
	w.must(err)
	return op
}

// call runs a key that has a step, and fails the test if it ever runs twice.
func (w *world) call(i int, key string) error {
	return idem.Do(w.t.Context(), key, func(ctx context.Context) error {
		if w.runs[key]++; w.runs[key] > 1 {
			w.t.Errorf("key %s ran twice", key)
		}
		_, err := idem.Step(ctx, "charge", func(context.Context) (string, error) { return "receipt", nil })
		return err
	}, idem.On(w.start(i)))
}

// ignoreSigns stores a result as a process does that hasn't seen the move.
func (w *world) ignoreSigns(i int, key string) error {
	p := driver.ClaimParams{
		Key: driver.Key{Scope: "pay", ID: key}, Token: driver.Token{1}, Owner: "forgotten", Lease: time.Minute,
		OnLapse: driver.TakeOver, Guarantee: driver.AtLeastOnce, Retention: time.Hour, Format: 1,
	}
	if _, err := w.stores[i].Claim(w.t.Context(), p); err != nil {
		return err
	}
	_, err := w.stores[i].Complete(w.t.Context(), driver.CompleteParams{
		Key: p.Key, Token: p.Token, To: driver.StateCompleted, Outcome: []byte{1, 2}, Retention: time.Hour, Format: 1,
	})
	return err
}

func (w *world) sign(i int) moving.Sign {
	sign, err := moving.ReadSign(w.t.Context(), w.stores[i], "pay")
	w.must(err)
	return sign
}

// isOpen counts the second store only once a move has begun, since nothing else distinguishes it from a first deployment.
func (w *world) isOpen(i int) bool {
	sign := w.sign(i)
	return sign.Place == moving.Here && (i == 0 || sign.Move != "")
}

func (w *world) wantOpen(i int) {
	w.t.Helper()
	if !w.isOpen(i) || w.isOpen(1-i) {
		w.t.Fatalf("the signs are %+v and %+v, want only store %d to be open", w.sign(0), w.sign(1), i)
	}
	w.must(w.call(i, "paid"))
	w.must(w.call(i, "unfinished"))
}

// entries returns the store's records whose IDs contain the text, except for those that only remember a fence.
func (w *world) entries(i int, text string) (found []driver.Entry) {
	w.must(w.stores[i].Export(w.t.Context(), driver.ExportParams{KeySpace: "pay", Yield: func(e driver.Entry) error {
		if strings.Contains(e.Key.ID, text) && (e.State != driver.StateReleased || e.Retention > 0) {
			found = append(found, e)
		}
		return nil
	}}))
	return found
}

func (w *world) run(from, to driver.Driver, o idemmove.Options) (idemmove.Report, error) {
	return idemmove.Run(w.t.Context(), "pay", from, to, o)
}

func (w *world) move(from int) error {
	_, err := w.run(w.remote(from), w.remote(1-from), idemmove.Options{})
	return err
}

func (w *world) prepare() {
	w.t.Helper()
	_, err := w.run(w.remote(0), w.remote(1), idemmove.Options{Prepare: true})
	w.must(err)
	time.Sleep(time.Minute)
}

func (w *world) wantError(err error, text string) {
	w.t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		w.t.Fatalf("got the error %v, want one with %q", err, text)
	}
}
