package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
)

// ending is a row of the guide's table: what the providers do, and what comes of it.
type ending struct {
	name         string
	charge, mail []behaviour // of the first tries; the later ones succeed
	want         string
}

var endings = []ending{
	{name: "succeeds", want: "201 | 201 | 201 | 1 | 1 | nothing"},
	{name: "declines the card", charge: []behaviour{answers(402, "")}, want: "402 | 402 | 402 | 0 | 0 | nothing"},
	{name: "rejects the token", charge: []behaviour{answers(400, "card")}, want: "402 | 402 | 402 | 0 | 0 | nothing"},
	{name: "charges, but times out", charge: []behaviour{timesOut}, want: "503 | 201 | 201 | 1 | 1 | nothing"},
	{name: "times out, then returns 401", charge: []behaviour{timesOut, answers(401, "")}, want: "503 | 503 | 201 | 1 | 1 | nothing"},
	{name: "times out, then returns 409", charge: []behaviour{timesOut, answers(409, "")}, want: "503 | 503 | 201 | 1 | 1 | nothing"},
	{name: "times out, then returns 429", charge: []behaviour{timesOut, answers(429, "")}, want: "503 | 503 | 201 | 1 | 1 | nothing"},
	{name: "times out, then rejects the key", charge: []behaviour{timesOut, answers(400, "")}, want: "503 | 503 | 201 | 1 | 1 | nothing"},
	{name: "is down for 20 hours", charge: []behaviour{isDown(20 * time.Hour)}, want: "503 | 503 | 201 | 1 | 1 | nothing"},
	{name: "is down for 30 hours", charge: []behaviour{isDown(30 * time.Hour)}, want: "503 | 503 | 201 | 1 | 1 | nothing"},
	{name: "sends the email, but times out", mail: []behaviour{timesOut}, want: "201 | 201 | 201 | 1 | 2 | nothing"},
	{name: "accepts no email for 30 hours", mail: []behaviour{isDown(30 * time.Hour)}, want: "201 | 201 | 201 | 1 | 1 | nothing"},
	{name: "refuses the address", mail: []behaviour{refusesAddress}, want: "201 | 201 | 201 | 1 | 0 | a dead letter"},
}

func TestEachEndingHasAnAnswer(t *testing.T) {
	t.Parallel()
	for _, e := range endings {
		t.Run(e.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				if got := e.play(t); got != e.want {
					t.Errorf("got %q, want %q (first, duplicate, later, charges, mails, left)", got, e.want)
				}
			})
		})
	}
}

// play sends an order, its duplicate at once, and another one after Resume has run for two days.
func (e ending) play(t *testing.T) string {
	t.Helper()
	payments := &provider{next: e.charge, done: map[string]int{}}
	mails := &provider{next: e.mail, done: map[string]int{}}
	db := newBubbleDatabase(t)
	store := must(idemsql.Open(t.Context(), db))
	s := must(newService(store, providers{
		charge: func(ctx context.Context, key, _ string, _ int64) (string, error) { return key, payments.do(ctx, key) },
		find:   payments.find,
		mail:   func(ctx context.Context, to, _ string) error { return mails.do(ctx, to) },
	}))

	first := post(t, s, "ann", "visa").Code
	duplicate := post(t, s, "ann", "visa").Code

	testenv.Must(t, s.jobs.Drain(t.Context()))
	for range 48 {
		time.Sleep(time.Hour) // the longest backoff of Resume
		testenv.Must(t, s.orders.ResumeOnce(t.Context()))
		testenv.Must(t, s.jobs.Drain(t.Context()))
		testenv.Must(t, s.jobs.ResumeOnce(t.Context()))
	}

	left := leftForAnOperator(t, store)
	charges := len(payments.done) // the provider charges once for each key
	var rows int
	testenv.Must(t, db.QueryRowContext(t.Context(), "SELECT count(*) FROM subscriptions").Scan(&rows))
	if rows != charges {
		t.Errorf("got %d subscriptions, want one for each of %d charges", rows, charges)
	}

	later := post(t, s, "ann", "visa").Code
	testenv.Must(t, s.jobs.Drain(t.Context()))
	return fmt.Sprintf("%d | %d | %d | %d | %d | %s", first, duplicate, later, len(payments.done), mails.done[address], left)
}

// leftForAnOperator describes the records that need attention, as the command idem lists them.
func leftForAnOperator(t *testing.T, store driver.Driver) string {
	t.Helper()
	var left []string
	for _, record := range must(admin.New(store, nil).List(t.Context(), admin.ListParams{})).Records {
		switch {
		case record.Status == admin.Succeeded, record.Status == admin.Released:
		case record.Status == admin.Failed && record.Operation == "orders": // the client has its answer
		case record.Status == admin.Failed:
			left = append(left, "a dead letter")
		case record.Status == admin.Unknown:
			left = append(left, "an unknown outcome")
		default:
			left = append(left, string(record.Status))
		}
	}
	return cmp.Or(strings.Join(left, ", "), "nothing")
}

// behaviour is what a provider does with a request.
type behaviour struct {
	acts  bool          // it carries the request out
	hangs bool          // it does not answer
	err   error         // its answer
	lasts time.Duration // it treats all requests like this for so long; 0: only one
}

var (
	timesOut       = behaviour{acts: true, hangs: true}
	refusesAddress = behaviour{err: idem.Permanent(errors.New("no such mailbox"))}
)

func answers(status int, field string) behaviour { return behaviour{err: chargeError(status, field)} }

func isDown(d time.Duration) behaviour {
	return behaviour{err: chargeError(http.StatusServiceUnavailable, ""), lasts: d}
}

// provider follows a list of behaviours, and then succeeds.
type provider struct {
	mu    sync.Mutex
	next  []behaviour
	since time.Time      // of the first request
	done  map[string]int // how often each request was carried out
}

func (p *provider) do(ctx context.Context, request string) error {
	b := p.receive(request)
	if b.hangs {
		<-ctx.Done()
		return ctx.Err()
	}
	return b.err
}

func (p *provider) find(_ context.Context, request string) (string, bool, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return request, p.done[request] > 0, nil
}

func (p *provider) receive(request string) behaviour {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.since = cmp.Or(p.since, time.Now())

	b := behaviour{acts: true}
	if len(p.next) > 0 {
		b = p.next[0]
		if time.Since(p.since) >= b.lasts {
			p.next = p.next[1:]
		}
	}
	if b.acts {
		p.done[request]++
	}
	return b
}
