package tests_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemqueue"
)

// faulty is a store that can refuse requests or lose replies.
type faulty struct {
	driver.Driver

	claims, completes error // the error of these requests; nil: they succeed
	lostReplies       int   // how many claims succeed without a reply
}

func (f *faulty) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	if f.claims != nil {
		return driver.ClaimResult{}, f.claims
	}
	res, err := f.Driver.Claim(ctx, p)
	if f.lostReplies > 0 {
		f.lostReplies--
		return driver.ClaimResult{}, driver.ErrUnknown
	}
	return res, err
}

func (f *faulty) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	if f.completes != nil {
		return driver.CompleteResult{}, f.completes
	}
	return f.Driver.Complete(ctx, p)
}

// die claims the key pay-1 and never completes it, like a process that dies.
func die(t *testing.T, store driver.Driver) {
	t.Helper()
	r := newRecorder(t)
	op := r.operation(t, &faulty{Driver: store, completes: driver.ErrLost}, idem.AtLeastOnce)
	testenv.Must(t, idem.Do(t.Context(), "pay-1", nothing, idem.On(op), idem.WithLeaseTTL(time.Second), idem.WithMaxLease(time.Second)))
}

func TestLostLeasesUnrecordedOutcomesAndUnprotectedRunsAreCounted(t *testing.T) {
	t.Parallel()
	untilCancelled := func(ctx context.Context) error { <-ctx.Done(); return nil }
	for notice, c := range map[string]struct {
		store faulty
		dead  bool // another process has died
		run   func(context.Context) error
		opts  []idem.ExecuteOption
	}{
		"lease_lost":           {run: untilCancelled, opts: []idem.ExecuteOption{idem.WithLeaseTTL(time.Second), idem.WithMaxLease(time.Second)}},
		"outcome_not_recorded": {store: faulty{completes: driver.ErrLost}},
		"failed_open":          {store: faulty{claims: driver.ErrBusy}, opts: []idem.ExecuteOption{idem.WithFailOpen()}},
		"retry":                {store: faulty{lostReplies: 1}},
		"waiting":              {dead: true, opts: []idem.ExecuteOption{idem.WithWait(time.Minute)}},
		"takeover":             {dead: true, opts: []idem.ExecuteOption{idem.WithWait(time.Minute)}},
	} {
		t.Run(notice, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store := c.store
				store.Driver = stores.Memory(t)
				if c.dead {
					die(t, store.Driver)
				}
				if c.run == nil {
					c.run = nothing
				}
				r := newRecorder(t)
				testenv.Must(t, idem.Do(t.Context(), "pay-1", c.run, append(c.opts, idem.On(r.operation(t, &store, idem.AtLeastOnce)))...))
				want := "idem.guarantee=AtLeastOnce,idem.notice=" + notice + ",idem.operation=payments"
				if got := r.read(t, "idem.notices"); got[want].count != 1 {
					t.Errorf("got %v, want one notice with %s", got, want)
				}
			})
		})
	}
}

func TestDeadLettersAreCounted(t *testing.T) {
	t.Parallel()
	r := newRecorder(t)
	handle, err := idemqueue.Handler(r.operation(t, stores.Memory(t), idem.AtLeastOnce), "charge",
		func(key string) (string, error) { return key, nil }, func(context.Context, string) error { return nil })
	testenv.Must(t, err)
	for _, key := range []string{"", "pay-1", ""} {
		handle(t.Context(), key)
	}

	const want = "idem.guarantee=AtLeastOnce,idem.notice=dead_letter,idem.operation=payments"
	if got := r.read(t, "idem.notices"); got[want].count != 2 {
		t.Errorf("got %v, want two notices with %s", got, want)
	}
}
