package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/protocol/resume"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/bubbledb"
)

const address = "office@example.com"

var errOutage = errors.New("the provider is down")

func TestMain(m *testing.M) {
	testenv.UseMemory()
	slog.SetDefault(slog.New(slog.DiscardHandler)) // the tests cause thousands of warnings
	m.Run()
}

func TestDuplicateGetsTheFirstSubscription(t *testing.T) {
	t.Parallel()
	f := newFixture(t)

	first := f.post(t, "ann", "visa", http.StatusCreated)
	again := f.post(t, "ann", "visa", http.StatusCreated)
	if again != first {
		t.Errorf("the duplicate got %q, want %q", again, first)
	}
	f.want(t, 1, "charge", "mail")
}

func TestOrderIsRememberedForLongerThanTheProviderRemembersItsKey(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.post(t, "ann", "visa", http.StatusCreated)

	record, _, err := f.service.orders.Inspect(t.Context(), idem.JoinKey("ann", "order-7"), idem.WithScope("subscribe"))
	testenv.Must(t, err)
	if record.LifeLeft < 29*24*time.Hour {
		t.Errorf("a retry is recognised for %v, want the 30 days that the guide promises", record.LifeLeft)
	}
}

func TestDeclinedCardIsReplayedAndNotResumed(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.failOnce("charge", errDeclined)

	f.post(t, "ann", "visa", http.StatusPaymentRequired)
	f.resume(t)
	f.post(t, "ann", "visa", http.StatusPaymentRequired)
	f.post(t, "ann", "amex", http.StatusUnprocessableEntity)
	f.want(t, 0, "charge")
}

func TestKeyOfAnotherOrderIsRejected(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.failOnce("charge", errOutage)

	f.post(t, "ann", "visa", http.StatusServiceUnavailable)
	f.post(t, "ann", "amex", http.StatusUnprocessableEntity)
	f.post(t, "ann", "visa", http.StatusCreated)
	f.post(t, "ann", "amex", http.StatusUnprocessableEntity)
	f.want(t, 1, "charge", "charge", "mail")
}

func TestCustomersHaveTheirOwnKeys(t *testing.T) {
	t.Parallel()
	f := newFixture(t)

	ann := f.post(t, "ann", "visa", http.StatusCreated)
	bob := f.post(t, "bob", "visa", http.StatusCreated)
	if ann == bob {
		t.Errorf("both customers got %q, want two subscriptions", ann)
	}
	f.want(t, 2, "charge", "mail", "charge", "mail")
}

func TestInvalidOrderReachesNoProvider(t *testing.T) {
	t.Parallel()
	f := newFixture(t)

	f.post(t, "", "visa", http.StatusBadRequest)
	f.post(t, "ann", "", http.StatusBadRequest)
	f.post(t, "ann\xff", "visa", http.StatusBadRequest)
	f.post(t, strings.Repeat("a", idem.MaxResumableInput), "visa", http.StatusBadRequest)
	f.want(t, 0)
}

func TestResumeFinishesAFailedChargeWithoutTheClient(t *testing.T) {
	t.Parallel()
	for _, failure := range []error{errOutage, context.DeadlineExceeded} {
		t.Run(failure.Error(), func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			f.failOnce("charge", failure)

			f.post(t, "ann", "visa", http.StatusServiceUnavailable)
			f.want(t, 0, "charge")
			f.resume(t)
			f.want(t, 1, "charge", "charge", "mail")

			f.post(t, "ann", "visa", http.StatusCreated)
			f.want(t, 1, "charge", "charge", "mail")
		})
	}
}

func TestChargeIsNotRepeatedAfterTheProviderHasForgottenItsKey(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.failOnce("charge", context.DeadlineExceeded)
		f.post(t, "ann", "visa", http.StatusServiceUnavailable)

		time.Sleep(3 * 24 * time.Hour)
		f.post(t, "ann", "visa", http.StatusServiceUnavailable)
		f.resume(t)
		f.want(t, 0, "charge")

		key, scope := idem.JoinKey("ann", "order-7"), idem.WithScope("subscribe")
		seen, _, err := f.service.orders.Inspect(t.Context(), key, scope)
		testenv.Must(t, err)
		testenv.Must(t, f.service.orders.Resolve(t.Context(), key, idem.Failed(errDeclined), scope, idem.AtStep("charge"), idem.IfUnchanged(seen)))
		testenv.Must(t, f.service.orders.Resolve(t.Context(), key, idem.NotRun(), scope, idem.IfUnchanged(seen)))
		f.post(t, "ann", "visa", http.StatusPaymentRequired)
		f.want(t, 0, "charge")
	})
}

func TestResumeFinishesAFailedBooking(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	must(f.db.ExecContext(t.Context(), "DROP TABLE subscriptions"))

	f.post(t, "ann", "visa", http.StatusServiceUnavailable)
	must(f.db.ExecContext(t.Context(), schema))
	f.resume(t)
	f.want(t, 1, "charge", "mail")
}

func TestMailThatFailsIsTriedAgain(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.failOnce("mail", errOutage)

	f.post(t, "ann", "visa", http.StatusCreated)
	f.wantJobFinished(t, false)
	f.resume(t)
	f.want(t, 1, "charge", "mail", "mail")
	f.wantJobFinished(t, true)
}

// fixture is the service on SQLite, with providers that note their calls. Like a real payment
// provider, they return the same ID for the same key.
type fixture struct {
	db      *sql.DB
	service *service

	mu       sync.Mutex
	calls    []string
	failures map[string]error
}

// newBubbleDatabase is like newDatabase, but follows the clock of a synctest bubble.
func newBubbleDatabase(t *testing.T) *sql.DB {
	t.Helper()
	db := bubbledb.New(t)
	must(db.ExecContext(t.Context(), schema))
	return db
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{db: newBubbleDatabase(t), failures: map[string]error{}}
	f.service = must(newService(must(idemsql.Open(t.Context(), f.db)), providers{
		charge: func(_ context.Context, key, _ string, _ int64) (string, error) { return key, f.call("charge") },
		find:   find,
		mail:   func(context.Context, string, string) error { return f.call("mail") },
	}))
	return f
}

func (f *fixture) failOnce(name string, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.failures[name] = err
}

func (f *fixture) call(name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls = append(f.calls, name)
	err := f.failures[name]
	delete(f.failures, name)
	return err
}

// post sends an order, always with the same key, and waits for the first run of its job. It returns
// the ID of the subscription.
func (f *fixture) post(t *testing.T, customer, card string, wantStatus int) string {
	t.Helper()
	response := post(t, f.service, customer, card)
	if response.Code != wantStatus {
		t.Fatalf("got %d %q, want the status %d", response.Code, response.Body, wantStatus)
	}
	testenv.Must(t, f.service.jobs.Drain(t.Context()))
	if wantStatus != http.StatusCreated {
		return ""
	}

	var created map[string]string
	testenv.Must(t, json.Unmarshal(response.Body.Bytes(), &created))
	return created["id"]
}

// post sends an order, always with the same key.
func post(t *testing.T, s *service, customer, card string) *httptest.ResponseRecorder {
	t.Helper()
	body := fmt.Sprintf(`{"email":%q,"card":%q}`, address, card)
	request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/subscriptions", strings.NewReader(body))
	request.Header.Set("X-Customer", customer)
	request.Header.Set("Idempotency-Key", "order-7")

	response := httptest.NewRecorder()
	s.postSubscription(response, request)
	return response
}

// resume runs each unfinished order and job once, without waiting for its backoff.
func (f *fixture) resume(t *testing.T) {
	t.Helper()
	testenv.Must(t, f.service.orders.Resume(resume.OneRound(t.Context())))
	testenv.Must(t, f.service.jobs.Drain(t.Context()))
	testenv.Must(t, f.service.jobs.Resume(resume.OneRound(t.Context())))
}

// want checks the number of subscriptions, and all calls of the providers so far, including those
// that have failed.
func (f *fixture) want(t *testing.T, subscriptions int, calls ...string) {
	t.Helper()
	var rows int
	testenv.Must(t, f.db.QueryRowContext(t.Context(), "SELECT count(*) FROM subscriptions").Scan(&rows))

	f.mu.Lock()
	defer f.mu.Unlock()
	if rows != subscriptions || !slices.Equal(f.calls, calls) {
		t.Errorf("got %d subscriptions and the calls %q, want %d and %q", rows, f.calls, subscriptions, calls)
	}
}

// wantJobFinished checks the job of the only subscription.
func (f *fixture) wantJobFinished(t *testing.T, want bool) {
	t.Helper()
	var id string
	testenv.Must(t, f.db.QueryRowContext(t.Context(), "SELECT id FROM subscriptions").Scan(&id))
	job, found, err := f.service.jobs.Inspect(t.Context(), id, idem.WithScope("receipt"))
	testenv.Must(t, err)
	if finished := job.State == driver.StateCompleted; !found || finished != want {
		t.Errorf("got the job %+v (found: %t), want finished = %t", job, found, want)
	}
}
