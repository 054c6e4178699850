// Package crowd sends many requests with different keys at the same time, to test an example's
// business rules across keys.
package crowd

import (
	"context"
	"database/sql"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
)

// concurrency is how many different requests are in flight.
const concurrency = 4

// Send sends the requests numbered 0 to n-1, and returns the status of each. Two clients send each
// request at the same time with [SendUntilFinal], and the test fails if their responses differ.
func Send(t *testing.T, handler http.Handler, n int, request func(i int) *http.Request) (statuses []int) {
	t.Helper()
	statuses = make([]int, n)
	var senders sync.WaitGroup
	for first := range concurrency {
		senders.Go(func() {
			for i := first; i < n; i += concurrency {
				newRequest := func() *http.Request { return request(i) }
				twin := make(chan *httptest.ResponseRecorder)
				go func() { twin <- SendUntilFinal(handler, newRequest) }()
				got, other := SendUntilFinal(handler, newRequest), <-twin
				if got.Code != other.Code || got.Body.String() != other.Body.String() {
					t.Errorf("request %d received both %d %s and %d %s", i, got.Code, got.Body, other.Code, other.Body)
				}
				statuses[i] = got.Code
			}
		})
	}
	senders.Wait()
	return statuses
}

// SendUntilFinal repeats a request after a 409 or a server error. It eventually gives up, so that a
// broken handler fails its test instead of hanging it.
func SendUntilFinal(handler http.Handler, newRequest func() *http.Request) *httptest.ResponseRecorder {
	const maxAttempts = 10_000
	pause := time.NewTicker(10 * time.Millisecond)
	defer pause.Stop()
	for attempt := 1; ; attempt++ {
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, newRequest())
		isFinal := w.Code != http.StatusConflict && w.Code < http.StatusInternalServerError
		if isFinal || attempt == maxAttempts {
			return w
		}
		<-pause.C
	}
}

// Count returns how many of the statuses equal status.
func Count(statuses []int, status int) (n int) {
	for _, s := range statuses {
		if s == status {
			n++
		}
	}
	return n
}

// Postgres creates a schema with the given tables, and drops it when the test ends. The test must
// import pgx's database/sql driver.
func Postgres(t *testing.T, tables string) *sql.DB {
	t.Helper()
	schema := testenv.UniqueName()
	db, err := sql.Open("pgx", testenv.Backend(t, testenv.Postgres)+"&search_path="+schema)
	testenv.Must(t, err)
	db.SetMaxOpenConns(2 * concurrency)
	db.SetMaxIdleConns(2 * concurrency)

	testenv.Must(t, testenv.ErrorOf(db.ExecContext(t.Context(), "CREATE SCHEMA "+schema+";"+tables)))
	t.Cleanup(func() {
		testenv.Must(t, testenv.ErrorOf(db.ExecContext(context.WithoutCancel(t.Context()), "DROP SCHEMA "+schema+" CASCADE")))
		testenv.Must(t, db.Close())
	})
	return db
}

// WantNumber fails the test unless the query selects the given number.
func WantNumber(t *testing.T, db *sql.DB, query string, want int) {
	t.Helper()
	var got int
	testenv.Must(t, db.QueryRowContext(t.Context(), query).Scan(&got))
	if got != want {
		t.Errorf("%s: got %d, want %d", query, got, want)
	}
}
