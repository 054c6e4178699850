package tests_test

import (
	"context"
	"database/sql"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
)

// These handlers are correct with their own transactions, and wrong once idem begins the
// transaction and the status decides on the commit. Each runs without idem and through Enlist, and
// must end with the same statuses and the same ledger.

// handlerKit is how a handler gets its transactions and its requests, with or without idem.
type handlerKit struct {
	till

	enlists bool
}

func TestHandlerThatEnlistsBehavesAsWithoutIdem(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		play func(handlerKit) []int
		want string
	}{
		"a mutex around the transaction": {withdrawTwiceUnderAMutex, "statuses [201 402], balance 0"},
		"a rollback with status 200":     {previewAWithdrawal, "statuses [200], balance 100"},
		"a commit with status 403":       {chargeForWrongPINs, "statuses [403 403 423], balance 98"},
		"a lookup before the lock":       {withdrawTwiceAfterALookup, "statuses [402 201], balance 0"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachTill(t, func(t *testing.T, x till) {
				t.Helper()
				for _, enlists := range []bool{false, true} {
					x.execute("DELETE FROM " + x.Prefix + "_accounts")
					x.execute("DELETE FROM " + x.Prefix + "_entries")
					x.execute("INSERT INTO " + x.Prefix + "_accounts VALUES (1, 0, 0)")
					x.execute("INSERT INTO " + x.Prefix + "_entries VALUES (1, 100)")

					k := handlerKit{x, enlists}
					statuses := c.play(k)
					if got := fmt.Sprintf("statuses %v, balance %d", statuses, k.balance(t.Context(), x.DB)); got != c.want {
						t.Errorf("with Enlist: %v: got %s, want %s", enlists, got, c.want)
					}
				}
				x.wantLogged(0)
			})
		})
	}
}

// The second request gets the mutex as soon as the first one releases it, while the first handler
// is still running.
func withdrawTwiceUnderAMutex(k handlerKit) []int {
	var account sync.Mutex
	withdraw := func(ctx context.Context) int {
		account.Lock()
		defer account.Unlock()
		return k.transact(ctx, k.withdrawAll)
	}

	var second int
	first := k.send(func(ctx context.Context) int {
		status := withdraw(ctx)
		second = k.send(withdraw)
		return status
	})
	return []int{first, second}
}

func previewAWithdrawal(k handlerKit) []int {
	return []int{k.send(func(ctx context.Context) int {
		return k.transact(ctx, func(ctx context.Context, tx *sql.Tx) (int, bool) {
			k.withdrawAll(ctx, tx)
			return http.StatusOK, false
		})
	})}
}

// Each wrong PIN costs a cent, and the second one locks the card.
func chargeForWrongPINs(k handlerKit) []int {
	enterWrongPIN := func(ctx context.Context) int {
		return k.transact(ctx, func(ctx context.Context, tx *sql.Tx) (int, bool) {
			if k.balance(ctx, tx) <= 98 {
				return http.StatusLocked, false
			}
			k.mustExec(ctx, tx, "INSERT INTO @entries VALUES (1, -1)")
			return http.StatusForbidden, true
		})
	}
	return []int{k.send(enterWrongPIN), k.send(enterWrongPIN), k.send(enterWrongPIN)}
}

// The second request commits after the first one's lookup and, where the database allows it, even
// after its Enlist.
func withdrawTwiceAfterALookup(k handlerKit) []int {
	lockAndWithdraw := func(ctx context.Context, tx *sql.Tx) (int, bool) {
		k.mustExec(ctx, tx, "UPDATE @accounts SET version = version + 1 WHERE id = 1")
		return k.withdrawAll(ctx, tx)
	}
	var second int
	overtake := func() { second = k.send(func(ctx context.Context) int { return k.transact(ctx, lockAndWithdraw) }) }

	first := k.send(func(ctx context.Context) int {
		k.balance(ctx, k.DB)
		if k.Server == testenv.SQLite {
			overtake()
		}
		return k.transact(ctx, func(ctx context.Context, tx *sql.Tx) (int, bool) {
			if k.Server != testenv.SQLite {
				overtake()
			}
			return lockAndWithdraw(ctx, tx)
		})
	})
	return []int{first, second}
}

func (k handlerKit) withdrawAll(ctx context.Context, tx *sql.Tx) (status int, commit bool) {
	if k.balance(ctx, tx) < 100 {
		return http.StatusPaymentRequired, false
	}
	k.mustExec(ctx, tx, "INSERT INTO @entries VALUES (1, -100)")
	return http.StatusCreated, true
}

// transact runs body in a transaction, which it commits or rolls back as body decides.
func (k handlerKit) transact(ctx context.Context, body func(context.Context, *sql.Tx) (status int, commit bool)) int {
	tx, err := k.DB.BeginTx(ctx, nil)
	testenv.Must(k.t, err)
	defer func() { _ = tx.Rollback() }()
	if k.enlists {
		ctx, err = k.store.Enlist(ctx, tx)
		testenv.Must(k.t, err)
	}

	status, commit := body(ctx, tx)
	if commit {
		testenv.Must(k.t, tx.Commit())
	}
	return status
}

// send serves a new request with handle, and returns its status. With idem, it also sends a
// duplicate, which must receive the same status.
func (k handlerKit) send(handle func(context.Context) int) int {
	var handler http.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { w.WriteHeader(handle(r.Context())) })
	key := newID()
	serve := func() int {
		r, w := httptest.NewRequestWithContext(k.t.Context(), http.MethodPost, "/withdrawals", http.NoBody), httptest.NewRecorder()
		r.Header.Set("Idempotency-Key", key)
		handler.ServeHTTP(w, r)
		return w.Code
	}
	if !k.enlists {
		return serve()
	}

	protect, err := idemhttp.New(k.process(), idemhttp.WithoutPrincipal(), idemhttp.WithLogger(k.log.Logger()))
	testenv.Must(k.t, err)
	handler = protect(handler)
	status := serve()
	if duplicate := serve(); duplicate != status {
		k.t.Errorf("the duplicate received %d, want %d", duplicate, status)
	}
	return status
}

type rowQuerier interface {
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

func (k handlerKit) balance(ctx context.Context, in rowQuerier) (cents int) {
	testenv.Must(k.t, in.QueryRowContext(ctx, "SELECT SUM(cents) FROM "+k.Prefix+"_entries").Scan(&cents))
	return cents
}

func (k handlerKit) mustExec(ctx context.Context, tx *sql.Tx, statement string) {
	testenv.Must(k.t, testenv.ErrorOf(tx.ExecContext(ctx, strings.ReplaceAll(statement, "@", k.Prefix+"_"))))
}
