package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestMain(m *testing.M) {
	log.SetOutput(io.Discard)
	m.Run()
}

const notCovered = "LEFT: the export doesn't cover all of its runs"

// incident is a service whose payouts timed out an hour ago. A third of them were paid, a third
// were declined, and the rest never arrived. Each key is used by three tenants, with a different
// result for each.
type incident struct {
	*service

	store    driver.Driver
	bank     *provider
	rows     *table
	requests []Payout
}

const payoutsPerResult = 4

// export returns the payments of the last day, as if the provider had also received others at both
// ends of it.
func (p *provider) export() Export {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	return Export{From: now.Add(-24 * time.Hour), Until: now, Payments: slices.Clone(p.payments)}
}

// duringIncident runs the test on a simulated clock.
func duringIncident(t *testing.T, test func(t *testing.T, in *incident)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		in := &incident{store: stores.Memory(t), bank: new(provider), rows: new(table)}
		in.service = in.newProcess(t, in.store)
		for i := range payoutsPerResult {
			key := "po-" + strconv.Itoa(i)
			in.timeOut(t, Payout{"acme", key, 500}, losesResponses)
			in.timeOut(t, Payout{"globex", key, maxCents + 1}, losesResponses)
			in.timeOut(t, Payout{"initech", key, 500}, losesRequests)
		}
		time.Sleep(time.Hour)
		test(t, in)
	})
}

func (in *incident) newProcess(t *testing.T, store driver.Driver) *service {
	t.Helper()
	s, err := newService(store, in.bank, in.rows)
	testenv.Must(t, err)
	return s
}

func (in *incident) timeOut(t *testing.T, p Payout, o outage) {
	t.Helper()
	in.bank.setOutage(o)
	defer in.bank.setOutage(noOutage)
	if _, err := in.payOut(t.Context(), p); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("%v: got %v, want a timeout", p, err)
	}
	in.requests = append(in.requests, p)
}

func (in *incident) settler(t *testing.T) Settler {
	t.Helper()
	return Settler{Payouts: in.newProcess(t, in.store).payouts, CreatedAt: in.rows.createdAt, UpdateRow: in.rows.updateRow, Apply: true}
}

func wantCounts(t *testing.T, s Settler, export Export, want map[string]int) {
	t.Helper()
	if got, err := s.Settle(t.Context(), export); err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
}

// wantAllSettled retries every request, and checks that the provider received each one once, and
// that the client and the service's table have the provider's result.
func (in *incident) wantAllSettled(t *testing.T) {
	t.Helper()
	for _, request := range in.requests {
		id, err := in.payOut(t.Context(), request)
		reference := in.referenceOf(t, request)

		var received []Payment
		for _, p := range in.bank.export().Payments {
			if p.Reference == reference {
				received = append(received, p)
			}
		}
		if len(received) != 1 {
			t.Fatalf("%v: the provider has %v, want one payment", request, received)
		}
		want := received[0]
		if want.Status == "paid" && (id != want.ID || err != nil) || want.Status == "declined" && !errors.Is(err, ErrDeclined) {
			t.Errorf("%v: the retry got %q, %v, want %v", request, id, err, want)
		}
		if row, _ := in.rows.byReference.Load(reference); row != want {
			t.Errorf("%v: got the row %v, want %v", request, row, want)
		}
	}
}

// referenceOf returns the reference that the service sends for a request, by running it against
// another store and provider.
func (*incident) referenceOf(t *testing.T, request Payout) string {
	t.Helper()
	bank := new(provider)
	twin, err := newService(stores.Memory(t), bank, new(table))
	testenv.Must(t, err)
	_, _ = twin.payOut(t.Context(), request)
	return bank.export().Payments[0].Reference
}

var allSettled = map[string]int{"paid": payoutsPerResult, "declined": payoutsPerResult, "not run": payoutsPerResult}

func TestDryRunChangesNothing(t *testing.T) {
	t.Parallel()
	duringIncident(t, func(t *testing.T, in *incident) {
		t.Helper()
		dry := Settler{Payouts: in.payouts, CreatedAt: in.rows.createdAt}
		wantCounts(t, dry, in.bank.export(), map[string]int{"dry run: paid": 4, "dry run: declined": 4, "dry run: not run": 4})
		wantCounts(t, in.settler(t), in.bank.export(), allSettled)
		in.wantAllSettled(t)
	})
}

func TestRerunFinishesAfterACrashAtAnyPoint(t *testing.T) {
	t.Parallel()
	for crashAt := range 3 * payoutsPerResult {
		for _, applies := range []bool{false, true} {
			duringIncident(t, func(t *testing.T, in *incident) {
				t.Helper()
				crashing := in.settler(t)
				crashing.Payouts = in.newProcess(t, &failingResolver{Driver: in.store, successes: crashAt, applies: applies}).payouts
				if _, err := crashing.Settle(t.Context(), in.bank.export()); !errors.Is(err, idem.ErrStore) {
					t.Fatalf("got %v, want ErrStore", err)
				}

				_, err := in.settler(t).Settle(t.Context(), in.bank.export())
				testenv.Must(t, err)
				in.wantAllSettled(t)
			})
		}
	}
}

func TestRequestForAnotherAmountNeverReceivesASettledPayment(t *testing.T) {
	t.Parallel()
	duringIncident(t, func(t *testing.T, in *incident) {
		t.Helper()
		testenv.Must(t, testenv.ErrorOf(in.settler(t).Settle(t.Context(), in.bank.export())))

		edited := in.requests[0] // the provider paid this one
		edited.Cents += 1000
		if id, err := in.payOut(t.Context(), edited); !errors.Is(err, idem.ErrMismatch) {
			t.Errorf("got %q and %v, want ErrMismatch", id, err)
		}
		in.wantAllSettled(t)
	})
}

// failingResolver is a store whose Resolve fails after a number of successes.
type failingResolver struct {
	driver.Driver

	successes int
	applies   bool // the failing request takes effect, but its reply is lost
}

func (f *failingResolver) Unwrap() driver.Driver { return f.Driver }

func (f *failingResolver) Resolve(ctx context.Context, p driver.ResolveParams) (driver.ResolveResult, error) {
	store, _ := driver.As[driver.Resolver](f.Driver)
	f.successes--
	if f.successes >= 0 {
		return store.Resolve(ctx, p)
	}
	if f.applies {
		_, _ = store.Resolve(ctx, p)
	}
	return driver.ResolveResult{}, io.ErrUnexpectedEOF
}

func TestTwoOperatorsSettleEachPayoutOnce(t *testing.T) {
	t.Parallel()
	duringIncident(t, func(t *testing.T, in *incident) {
		t.Helper()
		var operators sync.WaitGroup
		var counts [2]map[string]int
		for i := range counts {
			s := in.settler(t)
			s.UpdateRow = func(ctx context.Context, u idem.UnknownOutcome, p Payment) error {
				time.Sleep(time.Second) // so that both list the payouts before either settles them
				return in.rows.updateRow(ctx, u, p)
			}
			operators.Go(func() {
				var err error
				if counts[i], err = s.Settle(t.Context(), in.bank.export()); err != nil {
					t.Error(err)
				}
			})
		}
		operators.Wait()

		for result, want := range allSettled {
			if got := counts[0][result] + counts[1][result]; got != want {
				t.Errorf("got %d payouts recorded as %s, want %d", got, result, want)
			}
		}
		in.wantAllSettled(t)
	})
}

func TestNothingIsRecordedIfNoReferenceMatches(t *testing.T) {
	t.Parallel()
	duringIncident(t, func(t *testing.T, in *incident) {
		t.Helper()
		export := in.bank.export()
		for i := range export.Payments {
			export.Payments[i].Reference = fmt.Sprintf("00000000-0000-8000-8000-%012d", i)
		}
		s := in.settler(t)
		if _, err := s.Settle(t.Context(), export); err == nil || !strings.Contains(err.Error(), "no reference matches") {
			t.Errorf("got %v, want a refusal", err)
		}

		s.AllowNoMatch = true
		wantCounts(t, s, export, map[string]int{"not run": 3 * payoutsPerResult})
	})
}

func TestNothingIsRecordedIfOneReferenceWasAltered(t *testing.T) {
	t.Parallel()
	duringIncident(t, func(t *testing.T, in *incident) {
		t.Helper()
		sent := in.bank.export().Payments[0].Reference
		for _, altered := range []string{strings.ToUpper(sent), " " + sent, sent + "\n", sent[:35], strings.ReplaceAll(sent, "-", ""), "NULL", ""} {
			export := in.bank.export()
			export.Payments[0].Reference = altered
			if _, err := in.settler(t).Settle(t.Context(), export); err == nil || !strings.Contains(err.Error(), strconv.Quote(altered)) {
				t.Errorf("%q: got %v, want an error that names it", altered, err)
			}
		}
		wantCounts(t, in.settler(t), in.bank.export(), allSettled)
	})
}

func TestFailedReconcilerDoesNotHideARunFromBeforeTheExport(t *testing.T) {
	t.Parallel()
	duringIncident(t, func(t *testing.T, in *incident) {
		t.Helper()
		from := time.Now()
		time.Sleep(time.Hour)
		fail := idem.WithReconcile(func(context.Context, string) (idem.Outcome, error) { return idem.Outcome{}, io.ErrUnexpectedEOF })
		reconciling, err := newService(in.store, in.bank, in.rows, fail, idem.WithReconcileAfter(maxInFlight))
		testenv.Must(t, err)
		for _, request := range in.requests {
			if _, err := reconciling.payOut(t.Context(), request); !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Fatalf("got %v, want the reconciler's error", err)
			}
		}
		time.Sleep(time.Hour)

		s := in.settler(t)
		s.AllowNoMatch = true
		wantCounts(t, s, Export{From: from, Until: time.Now()}, map[string]int{notCovered: len(in.requests)})
	})
}

func TestPayoutThatRanAfterTheExportIsLeft(t *testing.T) {
	t.Parallel()
	duringIncident(t, func(t *testing.T, in *incident) {
		t.Helper()
		outdated := in.bank.export()
		retried := Payout{"initech", "po-0", 500}
		testenv.Must(t, in.payouts.Resolve(t.Context(), idem.JoinKey(retried.Tenant, retried.Key), idem.NotRun(), idem.WithScope(payoutFunc)))
		in.timeOut(t, retried, losesResponses)
		time.Sleep(time.Hour)

		wantCounts(t, in.settler(t), outdated, map[string]int{"paid": 4, "declined": 4, "not run": 3, notCovered: 1})
		wantCounts(t, in.settler(t), outdated, map[string]int{notCovered: 1})
		wantCounts(t, in.settler(t), in.bank.export(), map[string]int{"paid": 1})
		in.wantAllSettled(t)
	})
}

func TestOnlyCertainPayoutsAreSettled(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(*Export)
		want   map[string]int
	}{
		"the export starts too late": {
			func(e *Export) { e.From = e.Until.Add(-time.Minute) }, map[string]int{"paid": 4, notCovered: 8},
		},
		"requests may be in flight": {
			func(e *Export) { e.Until = e.Until.Add(-time.Hour + maxInFlight) }, map[string]int{"paid": 4, notCovered: 8},
		},
		"a payment is pending": {
			func(e *Export) { e.Payments[0].Status = "pending" },
			map[string]int{"paid": 3, "declined": 4, "not run": 4, "LEFT: its status is pending": 1},
		},
		"a reference is listed twice": {
			func(e *Export) { e.Payments = append(e.Payments, e.Payments[0]) },
			map[string]int{"paid": 3, "declined": 4, "not run": 4, "LEFT: the export lists it more than once": 1},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			duringIncident(t, func(t *testing.T, in *incident) {
				t.Helper()
				export := in.bank.export()
				c.change(&export)
				wantCounts(t, in.settler(t), export, c.want)
			})
		})
	}
}

func TestExportNeedsAPeriodInThePast(t *testing.T) {
	t.Parallel()
	for _, export := range []Export{{}, {From: time.Now(), Until: time.Now().Add(time.Hour)}} {
		if _, err := (Settler{}).Settle(t.Context(), export); err == nil || !strings.Contains(err.Error(), "period") {
			t.Errorf("%+v: got %v, want an error about the period", export, err)
		}
	}
}

func TestOtherFunctionsOfTheOperationAreSkipped(t *testing.T) {
	t.Parallel()
	duringIncident(t, func(t *testing.T, in *incident) {
		t.Helper()
		timeOut := func(context.Context) error { return context.DeadlineExceeded }
		_ = idem.Do(t.Context(), "po-0", timeOut, idem.On(in.payouts), idem.WithScope("refund"))
		_ = idem.Do(t.Context(), "po-0", timeOut, idem.On(in.payouts))
		time.Sleep(time.Hour)
		want := maps.Clone(allSettled)
		want["LEFT: its first scope isn't payoutFunc"] = 2
		wantCounts(t, in.settler(t), in.bank.export(), want)
	})
}

func TestProgramSettlesWhatWasPaid(t *testing.T) {
	t.Parallel()
	want := map[string]int{"paid": 2, notCovered: 1}
	if got, err := run(t.Context()); err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
}

func TestNothingIsRecordedIfTheOperationDoesNotRecognizeTheDecline(t *testing.T) {
	t.Parallel()
	duringIncident(t, func(t *testing.T, in *incident) {
		t.Helper()
		s := in.settler(t)
		var err error
		s.Payouts, err = idem.New("payouts", in.store, idem.AtMostOnce, quiet, idem.ReplayableSentinel("declined", errors.New("declined")))
		testenv.Must(t, err)
		if _, err := s.Settle(t.Context(), in.bank.export()); err == nil || !strings.Contains(err.Error(), "set ErrDeclined") {
			t.Errorf("got %v, want a refusal that names ErrDeclined", err)
		}
		wantCounts(t, in.settler(t), in.bank.export(), allSettled)
	})
}
