package tests_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

func TestReplaysDoNotWaitForWriters(t *testing.T) {
	t.Parallel()
	const writers = 32
	calls := testenv.Size(10, 100)
	a := setup(t)
	b := setupAt(t, a.path) // half of the writers use another store, as another process would do
	done := a.mustTransact(claimOf("before"))

	// Each writer holds the lock until a replay returns, so a replay that waited for the lock would
	// fail.
	writeAndReplay := func(ctx context.Context, id string) error {
		if err := effect(id)(ctx); err != nil {
			return err
		}
		res, err := a.Claim(t.Context(), claimOf("before"))
		if err == nil && (res.Decision != driver.DecisionCompleted || string(res.Outcome) != done) {
			t.Errorf("got %v with the outcome %q, want a replay of %q", res.Decision, res.Outcome, done)
		}
		return err
	}

	// SQLite's lock isn't fair. Without rounds, one store could keep it until the other's writers
	// time out.
	for round := range calls {
		var wg sync.WaitGroup
		for w := range writers {
			s, id := []*testStore{a, b}[w%2], fmt.Sprintf("%d-%d", w, round)
			wg.Go(func() {
				if _, err := s.transact(t.Context(), claimOf(id), func(ctx context.Context) error { return writeAndReplay(ctx, id) }); err != nil {
					t.Errorf("call %s: %v", id, err)
				}
			})
		}
		wg.Wait()
		if t.Failed() {
			return
		}
	}

	var n int
	testenv.Must(t, a.db.Get(&n, "SELECT count(DISTINCT id) FROM effects"))
	if n != writers*calls || a.rows() != writers*calls+1 {
		t.Errorf("%d effects and %d records after %d calls", n, a.rows(), writers*calls)
	}
}

func (b *testStore) mustTransact(p driver.ClaimParams) string {
	b.t.Helper()
	_, err := b.transact(b.t.Context(), p, func(context.Context) error { return nil })
	testenv.Must(b.t, err)
	return p.Key.ID
}

// The DSN has no settings: no busy timeout, no immediate transactions, and a rollback journal.
func TestCallsWaitForTheLockOfTheFileWithAnyDSN(t *testing.T) {
	t.Parallel()
	path := t.TempDir() + "/plain.db"
	s := setupDSN(t, path, "file:"+path)
	unlock := s.lock()
	type answer struct {
		what string
		err  error
	}
	answers := make(chan answer)
	leased, transacted := claimOf("pay-1"), claimOf("pay-2")
	go func() {
		_, err := s.Claim(t.Context(), leased)
		answers <- answer{"claim", err}
	}()
	go func() {
		_, err := s.transact(t.Context(), transacted, effect("pay-2"))
		answers <- answer{"transact", err}
	}()
	left := 2
	select {
	case a := <-answers:
		left--
		t.Errorf("%s did not wait for the lock: %v", a.what, a.err)
	case <-time.After(100 * time.Millisecond):
	}
	unlock()
	for range left {
		if a := <-answers; a.err != nil {
			t.Errorf("%s: %v", a.what, a.err)
		}
	}
	if s.effects("pay-2") != 1 {
		t.Error("the effect of the transaction is missing")
	}
}

func TestWaitForTheLockOfTheFileEndsWithTheContext(t *testing.T) {
	t.Parallel()
	s := setup(t)
	held := claimOf("held")
	s.mustClaim(held, driver.DecisionClaimed)
	unlock := s.lock()
	defer unlock()
	calls := map[string]func(ctx context.Context) error{
		"claim": func(ctx context.Context) error {
			_, err := s.Claim(ctx, claimOf("new"))
			return err
		},
		"complete": func(ctx context.Context) error {
			_, err := s.Complete(ctx, completionOf(held, "x"))
			return err
		},
		"renew": func(ctx context.Context) error {
			_, err := s.Renew(ctx, renewalOf(held, time.Hour))
			return err
		},
		"release": func(ctx context.Context) error {
			_, err := s.Release(ctx, releaseOf(held))
			return err
		},
		"transact": func(ctx context.Context) error {
			_, err := s.transact(ctx, claimOf("transact"), func(context.Context) error {
				t.Error("the function ran without the lock")
				return nil
			})
			return err
		},
	}
	for what, call := range calls {
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		err := call(ctx)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) { // it would only be ErrBusy if the call ignored the context
			t.Errorf("%s: %v does not wrap the context's error", what, err)
		}
	}
	if n := s.rows(); n != 1 {
		t.Errorf("%d records, want 1: the calls must change nothing", n)
	}
	s.mustClaim(claimOf("held"), driver.DecisionInFlight)
}

func TestLockedFileIsErrBusyAfterBusyWait(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "it waits for the 10 s of idemsql.BusyWait")
	path := t.TempDir() + "/plain.db"
	s := setupDSN(t, path, "file:"+path+"?_pragma=journal_mode(WAL)")
	unlock := s.lock()
	defer unlock()
	if _, err := s.Claim(t.Context(), claimOf("new")); !errors.Is(err, driver.ErrBusy) {
		t.Errorf("the claim returned %v, want ErrBusy", err)
	}
}

func TestLeaseBeginsAfterTheWaitForTheLock(t *testing.T) {
	t.Parallel()
	const wait, lease = 300 * time.Millisecond, 200 * time.Millisecond
	s := setup(t)
	old := claimOf("taken")
	old.Lease = time.Millisecond
	s.mustClaim(old, driver.DecisionClaimed)
	held := claimOf("renewed")
	held.Lease = time.Millisecond
	s.mustClaim(held, driver.DecisionClaimed)
	time.Sleep(5 * time.Millisecond) // both leases expire
	for what, call := range map[string]func() (time.Duration, error){
		"a new key": func() (time.Duration, error) {
			p := claimOf("new")
			p.Lease = lease
			res, err := s.Claim(t.Context(), p)
			return res.LeaseLeft, err
		},
		"a takeover": func() (time.Duration, error) {
			p := claimOf("taken")
			p.Lease = lease
			res, err := s.Claim(t.Context(), p)
			return res.LeaseLeft, err
		},
		"a renewal": func() (time.Duration, error) {
			res, err := s.Renew(t.Context(), renewalOf(held, lease))
			return res.LeaseLeft, err
		},
	} {
		unlock := s.lock()
		time.AfterFunc(wait, unlock)
		started := time.Now()
		left, err := call()
		testenv.Must(t, err)
		if time.Since(started) < wait {
			t.Errorf("%s did not wait for the lock", what)
		}
		if left != lease {
			t.Errorf("%s: %v left of a lease of %v", what, left, lease)
		}
		var end int64
		testenv.Must(t, s.db.QueryRow("SELECT max(lease_end) FROM idem_records").Scan(&end))
		if early := started.Add(wait + lease).Sub(time.UnixMicro(end)); early > time.Millisecond { // the precision of the clock
			t.Errorf("%s: the lease ends %v too early", what, early)
		}
	}
}

// The clock of SQLite does not show fractions of a millisecond.
func TestLeaseIsNeverTooShort(t *testing.T) {
	t.Parallel()
	s := setup(t)
	for i := range 20 {
		p := claimOf(strconv.Itoa(i))
		p.Lease = 3 * time.Millisecond
		asked := time.Now()
		s.mustClaim(p, driver.DecisionClaimed)
		next := claimOf(strconv.Itoa(i))
		for {
			res, err := s.Claim(t.Context(), next)
			testenv.Must(t, err)
			if res.Decision == driver.DecisionClaimed {
				break
			}
		}
		if d := time.Since(asked); d < p.Lease {
			t.Errorf("a lease of %v ended %v after the claim was sent", p.Lease, d)
		}
	}
}
