package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
)

// deliveryEnding is a row of the page's first table: what happens to a delivery, and what comes of
// it.
type deliveryEnding struct {
	name     string
	body     string        // empty: paid
	secret   string        // empty: that of the program
	patience time.Duration // how long the sender waits; 0: a minute
	takes    time.Duration // the first booking
	fails    error         // the first booking, after it has written
	isDown   bool          // the database
	want     string
}

var deliveryEndings = []deliveryEnding{
	{name: "a payment succeeded", want: "204 | 204 | 1 | nothing"},
	{name: "a payment was declined", body: `{"id":"event-1","type":"declined","order":"7"}`, want: "204 | 204 | 0 | nothing"},
	{name: "the signature is wrong", secret: "another secret", want: "401 | 401 | 0 | nothing"},
	{name: "the request has no ID", body: `{"type":"ping"}`, want: "400 | 400 | 0 | nothing"},
	{name: "the sender stops waiting", patience: time.Second, takes: 2 * time.Second, want: "none | 204 | 1 | nothing"},
	{name: "the write times out", takes: 9 * time.Second, want: "503 | 204 | 1 | nothing"},
	{name: "the write fails once", fails: errors.New("disk full"), want: "500 | 204 | 1 | nothing"},
	{name: "the database stays down", isDown: true, want: "503 | 503 | 0 | an event to resend"},
}

func TestEachEndingOfADeliveryHasAnAnswer(t *testing.T) {
	t.Parallel()
	for _, e := range deliveryEndings {
		t.Run(e.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				if got := e.play(t); got != e.want {
					t.Errorf("got %q, want %q (first, redelivery, bookings, left)", got, e.want)
				}
			})
		})
	}
}

// play delivers an event, and again a minute later.
func (e deliveryEnding) play(t *testing.T) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "webhooks.db")
	program, operator := openShop(t, file), openShop(t, file)
	var runs atomic.Int32
	h := program.handler(func(ctx context.Context, ev event) error {
		if err := book(ctx, ev); err != nil || runs.Add(1) > 1 {
			return err
		}
		time.Sleep(e.takes)
		return e.fails
	})
	if e.isDown {
		testenv.Must(t, program.db.Close())
	}

	deliver := func() string {
		ctx, cancel := context.WithTimeout(t.Context(), cmp.Or(e.patience, time.Minute))
		defer cancel()
		return statusOf(h, signed(cmp.Or(e.secret, secret), cmp.Or(e.body, paid)).WithContext(ctx))
	}
	first := deliver()
	time.Sleep(time.Minute)
	second := deliver()

	left := operator.leftForAnOperator(t)
	if strings.HasPrefix(second, "5") {
		left = append(left, "an event to resend")
	}
	return fmt.Sprintf("%s | %s | %d | %s", first, second, len(operator.booked(t.Context())), cmp.Or(strings.Join(left, ", "), "nothing"))
}

// jobEnding is a row of the page's second table: what the service does that the job calls, and what
// comes of it.
type jobEnding struct {
	name   string
	hangs  bool          // after it has carried out the first request
	err    error         // its answer to each request
	outage time.Duration // at the beginning
	want   string
}

var jobEndings = []jobEnding{
	{name: "succeeds", want: "204 | 204 | 1 | 1 | nothing"},
	{name: "ships, but times out", hangs: true, want: "204 | 204 | 1 | 1 | nothing"},
	{name: "is down for three days", outage: 72 * time.Hour, want: "204 | 204 | 1 | 1 | nothing"},
	{name: "refuses the address", err: idem.Permanent(errors.New("no such street")), want: "204 | 204 | 1 | 0 | a dead letter"},
}

func TestEachEndingOfAJobHasAnAnswer(t *testing.T) {
	t.Parallel()
	for _, e := range jobEndings {
		t.Run(e.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				if got := e.play(t); got != e.want {
					t.Errorf("got %q, want %q (first, redelivery, bookings, shipments, left)", got, e.want)
				}
			})
		})
	}
}

// play delivers an event twice, and lets Resume run for four days.
func (e jobEnding) play(t *testing.T) string {
	t.Helper()
	s := newShop(t)
	recovers := time.Now().Add(e.outage)
	var mu sync.Mutex
	shipped := map[string]int{} // the service ships once for each key
	in := must(newInbox(s.store, s.deliveries, func(ctx context.Context, key, _ string) error {
		if time.Now().Before(recovers) {
			return errors.New("the service is down")
		}
		if e.err != nil {
			return e.err
		}

		mu.Lock()
		defer mu.Unlock()
		shipped[key]++
		if e.hangs && len(shipped) == 1 && shipped[key] == 1 {
			<-ctx.Done()
		}
		return ctx.Err()
	}))

	first := statusOf(s.handler(in.accept), delivery(paid))
	second := statusOf(s.handler(in.accept), delivery(paid))
	testenv.Must(t, in.jobs.Drain(t.Context()))
	for range 4 * 24 {
		time.Sleep(time.Hour)
		testenv.Must(t, in.jobs.ResumeOnce(t.Context()))
	}

	left := cmp.Or(strings.Join(s.leftForAnOperator(t), ", "), "nothing")
	return fmt.Sprintf("%s | %s | %d | %d | %s", first, second, len(s.booked(t.Context())), len(shipped), left)
}

// statusOf returns the status that the sender gets, or "none" if it has stopped waiting.
func statusOf(h http.Handler, r *http.Request) string {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	if r.Context().Err() != nil {
		return "none"
	}
	return strconv.Itoa(w.Code)
}

// leftForAnOperator describes the records that need attention, as the command idem lists them.
func (s *shop) leftForAnOperator(t *testing.T) (left []string) {
	t.Helper()
	for _, record := range must(admin.New(s.store, nil).List(t.Context(), admin.ListParams{})).Records {
		if record.Status == admin.Failed {
			left = append(left, "a dead letter")
		} else if record.Status != admin.Succeeded && record.Status != admin.Released {
			left = append(left, string(record.Status))
		}
	}
	return left
}
