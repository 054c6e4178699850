package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem/examples/bank/db"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/crowd"
)

func newOrder(ctx context.Context, path, key, from string, o order) *http.Request {
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, path, strings.NewReader(fmt.Sprintf(`{"to":%q,"cents":%d}`, o.To, o.Cents)))
	r.SetBasicAuth(from, "demo")
	r.Header.Set("Idempotency-Key", key)
	return r
}

// quietBank returns a bank without a broker or a cache, whose provider calls pay.
func (d database) quietBank(t *testing.T, pay func(key string, o order) error) http.Handler {
	t.Helper()
	b := must(newBank(d.store, outside{
		send:   func(context.Context, string, db.Transfer) error { return nil },
		pay:    func(_ context.Context, key string, o order) error { return pay(key, o) },
		forget: func(context.Context, string) {},
	}))
	t.Cleanup(func() { testenv.Must(t, b.events.Drain(context.WithoutCancel(t.Context()))) })
	return must(b.routes(nil))
}

func (d database) number(t *testing.T, query string) (n int64) {
	t.Helper()
	testenv.Must(t, d.pool.QueryRow(t.Context(), query).Scan(&n))
	return n
}

// The orders ask for more money than there is, and the provider declines some of them.
func TestConcurrentOrdersConserveMoneyAndOverdrawNoAccount(t *testing.T) {
	t.Parallel()
	d := newDatabase(t)
	d.exec(t, "UPDATE accounts SET cents = 100 WHERE owner <> 'provider'")
	var paid sync.Map
	handler := d.quietBank(t, func(key string, o order) error {
		if o.To == "closed account" {
			return errDeclined
		}
		paid.Store(key, o.Cents)
		return nil
	})

	// Each order has only one client, because a declined transfer isn't stored, and a duplicate may
	// find a higher balance.
	var clients sync.WaitGroup
	for client, c := range []struct{ from, to string }{{"ada", "bob"}, {"bob", "ada"}, {"ada", "bob"}, {"bob", "ada"}} {
		clients.Go(func() {
			for i := range 9 {
				path := []string{"/transfers", "/payouts", "/payouts"}[i%3]
				o := order{To: []string{c.to, "closed account", "open account"}[i%3], Cents: 30}
				w := crowd.SendUntilFinal(handler, func() *http.Request { return newOrder(t.Context(), path, fmt.Sprint(client, "-", i), c.from, o) })
				if w.Code != http.StatusCreated && w.Code != http.StatusPaymentRequired {
					t.Errorf("got %d %s, want 201 or 402", w.Code, w.Body)
				}
			}
		})
	}
	clients.Wait()

	var paidOut int64
	for _, cents := range paid.Range {
		paidOut += cents.(int64)
	}
	if total, lowest := d.number(t, "SELECT sum(cents) FROM accounts"), d.number(t, "SELECT min(cents) FROM accounts"); total != 200 || lowest < 0 {
		t.Errorf("got a total of %d and a lowest balance of %d, want 200 and no overdraft", total, lowest)
	}
	if recorded := d.number(t, "SELECT cents FROM accounts WHERE owner = 'provider'"); recorded != paidOut {
		t.Errorf("the provider paid %d, but the bank recorded %d", paidOut, recorded)
	}
}

func TestConcurrentWithdrawalsStopAtTheBalance(t *testing.T) {
	t.Parallel()
	d := newDatabase(t)
	d.exec(t, "UPDATE accounts SET cents = 100 WHERE owner = 'ada'")
	handler := d.quietBank(t, func(string, order) error { return nil })

	statuses := crowd.Send(t, handler, 24, func(i int) *http.Request {
		return newOrder(t.Context(), []string{"/transfers", "/payouts"}[i%2], fmt.Sprint("key-", i), "ada", order{To: "bob", Cents: 10})
	})
	if left := d.number(t, "SELECT cents FROM accounts WHERE owner = 'ada'"); crowd.Count(statuses, http.StatusCreated) != 10 || left != 0 {
		t.Errorf("got the statuses %v and a balance of %d, want 201 ten times and 0", statuses, left)
	}
}

// The test's transaction stands for a transfer from ada to bob that has locked only its first
// account.
func TestTransfersInOppositeDirectionsDoNotDeadlock(t *testing.T) {
	t.Parallel()
	ctx, d := t.Context(), newDatabase(t)
	d.exec(t, "UPDATE accounts SET cents = 100 WHERE owner = 'bob'")
	handler := d.quietBank(t, nil)
	tx := must(d.pool.Begin(ctx))
	defer func() { _ = tx.Rollback(ctx) }()
	must(tx.Exec(ctx, "SELECT FROM accounts WHERE owner = 'ada' FOR UPDATE"))

	w, done := httptest.NewRecorder(), make(chan struct{})
	go func() {
		defer close(done)
		handler.ServeHTTP(w, newOrder(ctx, "/transfers", "key", "bob", order{To: "ada", Cents: 1}))
	}()
	waiting := fmt.Sprintf("SELECT count(*) FROM pg_stat_activity WHERE %d = ANY (pg_blocking_pids(pid))", tx.Conn().PgConn().PID())
	for poll := time.Tick(5 * time.Millisecond); d.number(t, waiting) == 0; {
		select {
		case <-poll:
		case <-done:
			t.Fatalf("the transfer received %d without waiting for ada's account", w.Code)
		}
	}

	if _, err := tx.Exec(ctx, "SELECT FROM accounts WHERE owner = 'bob' FOR UPDATE NOWAIT"); err != nil {
		t.Errorf("the transfer locked bob's account before ada's: %v", err)
	}
	testenv.Must(t, tx.Rollback(ctx))
	<-done
	if w.Code != http.StatusCreated {
		t.Errorf("the transfer received %d %s, want 201", w.Code, w.Body)
	}
}

func TestKeyThatIsReusedWithAnotherAmountIsRejected(t *testing.T) {
	t.Parallel()
	handler := newDatabase(t).quietBank(t, func(string, order) error { return nil })
	for _, path := range []string{"/transfers", "/payouts"} {
		for i, want := range []int{http.StatusCreated, http.StatusUnprocessableEntity} {
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, newOrder(t.Context(), path, "key", "ada", order{To: "bob", Cents: int64(5 + i)}))
			if w.Code != want {
				t.Errorf("%s: request %d received %d %s, want %d", path, i+1, w.Code, w.Body, want)
			}
		}
	}
}
