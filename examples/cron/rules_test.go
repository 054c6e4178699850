package main

// These tests check the example itself, so leave them out of your copy.

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/bubbledb"
	"github.com/idem-go/idem/internal/testenv/fakes/forgetful"
)

var (
	errTimeout = errors.New("the provider did not respond")
	errDown    = errors.New("the provider refused the connection")
)

func TestMain(m *testing.M) {
	testenv.UseMemory()
	slog.SetDefault(slog.New(slog.DiscardHandler))
	m.Run()
}

func TestOnlyADeclinedInvoiceIsAttemptedUnderANewKey(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, time.UTC)
		f.faults = map[string][]error{
			"bob": {errDeclined},
			"cy":  {errTimeout, errTimeout},
			"dee": slices.Repeat([]error{errDeclined}, maxAttempts),
		}
		for range 4 * 5 { // the bubble's clock starts on January 1
			err := f.billAll(t.Context(), time.Now(), []string{"ann", "bob", "cy", "dee"})
			if !errors.Is(err, errDeclined) {
				t.Fatalf("got %v, want dee's decline", err)
			}
			time.Sleep(6 * time.Hour)
		}
		f.want(t, "ann cy bob", "2000-01 ann, 2000-01 cy, 2000-01 bob")
	})
}

func TestRunAtLocalMidnightBillsEveryMonth(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		london, err := time.LoadLocation("Europe/London")
		testenv.Must(t, err)
		f := newFixture(t, london)
		for month := time.March; month <= time.May; month++ { // summer time begins in March
			testenv.Must(t, f.billAll(t.Context(), time.Date(2026, month, 1, 0, 0, 0, 0, london).UTC(), []string{"ann"}))
		}
		f.want(t, "ann ann ann", "2026-03 ann, 2026-04 ann, 2026-05 ann")
	})
}

func TestResumeRecordsAChargeFromTheLastRunOfAMonth(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, time.UTC)
		f.faults = map[string][]error{"ann": {errTimeout}}
		if err := f.billAll(t.Context(), time.Date(2026, time.March, 31, 23, 0, 0, 0, time.UTC), []string{"ann"}); err != nil {
			t.Fatalf("got %v, want the invoice to be left to Resume", err)
		}
		time.Sleep(time.Minute)
		testenv.Must(t, f.invoices.ResumeOnce(t.Context()))
		f.want(t, "ann", "2026-03 ann")
	})
}

func TestInvoiceAfterALongOutageWaitsForAnOperatorIfTheSearchIsDown(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		faults            []error // one for each attempt
		outcome           idem.Outcome
		charged, payments string
	}{
		"a recorded decline":                    {[]error{errDown}, idem.Failed(errDeclined), "bob ann", "2000-01 bob, 2000-01 ann"},
		"not run, which still needs the search": {[]error{errDown}, idem.NotRun(), "bob", "2000-01 bob"},
		"another failure":                       {[]error{errDown}, idem.Failed(errors.New("canceled")), "bob", "2000-01 bob"},
		"the last attempt":                      {[]error{errDeclined, errDeclined, errDown}, idem.Failed(errDeclined), "bob", "2000-01 bob"},
		"a recorded charge":                     {[]error{errTimeout}, idem.Succeeded("charge-1"), "ann bob", "2000-01 bob"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t, time.UTC)
				f.faults = map[string][]error{"ann": c.faults}
				runThreeDaysLater := func() error {
					time.Sleep(3 * 24 * time.Hour)
					testenv.Must(t, f.invoices.ResumeOnce(t.Context()))
					return f.billAll(t.Context(), time.Now(), []string{"ann", "bob"})
				}
				testenv.Must(t, runThreeDaysLater()) // the invoice is pending
				if err := runThreeDaysLater(); !errors.Is(err, idem.ErrOutcomeUnknown) {
					t.Fatalf("got %v, want ann's invoice to be unknown", err)
				}

				stuck := invoice{Month: "2000-01", Customer: "ann", Attempt: len(c.faults)}
				seen, _, err := f.invoices.Inspect(t.Context(), stuck.key(), idem.WithScope("collect"))
				testenv.Must(t, err)
				testenv.Must(t, f.invoices.Resolve(t.Context(), stuck.key(), c.outcome, idem.WithScope("collect"), idem.IfUnchanged(seen)))
				for range 2 {
					err := runThreeDaysLater()
					if isPaid := strings.Contains(c.charged, "ann"); isPaid != (err == nil) {
						t.Errorf("got the error %v, want one only if ann hasn't paid", err)
					}
				}
				f.want(t, c.charged, c.payments)
			})
		})
	}
}

func TestLookupRecordsAChargeWhoseKeyTheProviderForgot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		provider, db := new(forgetful.Provider), bubbledb.New(t)
		charge := func(_ context.Context, key, _ string, _ int64) (string, error) { return provider.Charge(key) }
		b, err := newBiller(openStore(t, db), time.UTC, client{charge: charge, find: provider.Find})
		testenv.Must(t, err)

		testenv.Must(t, b.billAll(t.Context(), time.Now(), []string{"ann"})) // its reply is lost
		time.Sleep(forgetful.LateRetry)
		if err := b.billAll(t.Context(), time.Now(), []string{"ann"}); err != nil && !errors.Is(err, idem.ErrOutcomeUnknown) {
			t.Errorf("got %v before Resume started, want nil or ErrOutcomeUnknown", err)
		}
		for range 3 {
			time.Sleep(time.Hour)
			testenv.Must(t, b.invoices.ResumeOnce(t.Context()))
		}

		provider.WantCharges(t, 1)
		var rows int
		testenv.Must(t, db.QueryRowContext(t.Context(), "SELECT count(*) FROM payments").Scan(&rows))
		if rows != 1 {
			t.Errorf("got %d payments, want 1", rows)
		}
	})
}

// fixture is a biller on SQLite. Its provider acts once for each key, a timeout comes after the
// charge, and its search is down.
type fixture struct {
	*biller

	db      *sql.DB
	faults  map[string][]error // for each customer's next requests
	replies map[string]error
	charged []string
}

func newFixture(t *testing.T, zone *time.Location) *fixture {
	t.Helper()
	f := &fixture{db: bubbledb.New(t), replies: map[string]error{}}
	var err error
	f.biller, err = newBiller(openStore(t, f.db), zone, client{charge: f.provider, find: find})
	testenv.Must(t, err)
	return f
}

func (f *fixture) provider(_ context.Context, key, customer string, _ int64) (string, error) {
	var fault error
	if next := f.faults[customer]; len(next) > 0 {
		fault, f.faults[customer] = next[0], next[1:]
	}
	if errors.Is(fault, errDown) {
		return "", errDown
	}
	if _, seen := f.replies[key]; !seen {
		if errors.Is(fault, errDeclined) {
			f.replies[key] = errDeclined
		} else {
			f.replies[key], f.charged = nil, append(f.charged, customer)
		}
	}
	if errors.Is(fault, errTimeout) {
		return "", errTimeout
	}
	return key, f.replies[key]
}

func (f *fixture) want(t *testing.T, charged, payments string) {
	t.Helper()
	if got := strings.Join(f.charged, " "); got != charged {
		t.Errorf("the provider charged %q, want %q", got, charged)
	}
	var got string
	const query = "SELECT group_concat(month || ' ' || customer, ', ') FROM (SELECT month, customer FROM payments ORDER BY rowid)"
	testenv.Must(t, f.db.QueryRowContext(t.Context(), query).Scan(&got))
	if got != payments {
		t.Errorf("got the payments %q, want %q", got, payments)
	}
}
