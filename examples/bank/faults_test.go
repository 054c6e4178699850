package main

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/examples/bank/db"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/internal/testenv"
)

const lateRetry = 3 * 24 * time.Hour

func TestDebitIsRolledBackIfTheCreditFails(t *testing.T) {
	t.Parallel()
	d, w := newDatabase(t), httptest.NewRecorder()
	b := must(newBank(d.store, outside{forget: func(context.Context, string) { t.Error("a balance was dropped from the cache") }}))
	must(b.routes(nil)).ServeHTTP(w, request(t.Context(), testenv.Nobody+"/transfers", "k", "nobody"))
	if err := d.audit(t.Context(), 0, 0); err != nil || w.Code != http.StatusNotFound {
		t.Errorf("got the status %d and %v, want 404 and nil", w.Code, err)
	}
}

func TestOrdersLogNoWarning(t *testing.T) { //nolint:paralleltest // it sets the default logger
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(testenv.Quiet(t), nil)))
	d := newDatabase(t)
	b := must(newBank(d.store, outside{
		send:   func(context.Context, string, db.Transfer) error { return nil },
		pay:    func(context.Context, string, order) error { return nil },
		forget: func(context.Context, string) {},
	}))

	for range 2 {
		must(b.routes(nil)).ServeHTTP(httptest.NewRecorder(), request(t.Context(), testenv.Nobody+"/transfers", "k", "bob"))
		must(b.routes(nil)).ServeHTTP(httptest.NewRecorder(), request(t.Context(), testenv.Nobody+"/payouts", "k", "DE02"))
	}
	testenv.Must(t, b.events.Drain(t.Context()))
	testenv.Must(t, d.audit(t.Context(), 1, 1))
}

// emptied makes idemtest use the database, and reset it for each schedule.
func (d database) emptied() idemtest.Option {
	return idemtest.WithStore(func(tb testing.TB) driver.Driver {
		tb.Helper()
		d.exec(tb, "DELETE FROM idem_records; DELETE FROM transfers; DELETE FROM accounts;"+schema)
		return d.store
	})
}

// payoutsMatchPayments checks that the books show what the provider paid. A retry after the rerun
// window leaves the payout to an operator, and its money may stay reserved until then.
func (d database) payoutsMatchPayments(ctx context.Context) idemtest.Option {
	return idemtest.WithCheck(func(end idemtest.End) error {
		if got, err := d.totals(ctx); err != nil || end.Unknown && got == (totals{debited: 1}) {
			return err
		}
		return d.audit(ctx, 0, end.Effects["payment"])
	})
}

// simulated returns a bank whose broker and cache are effects. The lookup searches payment, if
// there is one, and the event is declared with the given options.
func simulated(p *idemtest.Process, pay func(context.Context, string, order) error, payment *idemtest.Effect, event ...idemtest.EffectOption) *bank {
	send := p.Effect("event", append(event, idemtest.KeyedFor(7*24*time.Hour))...) // how long consumers remember a key
	drop := p.Effect("drop", idemtest.After(), idemtest.MayRepeat(), idemtest.MayRemain(), idemtest.Optional())

	b := must(newBank(p.Store(), outside{
		pay: pay,
		find: func(_ context.Context, key string) (bool, error) {
			return payment != nil && payment.Find(key) != "", nil
		},
		send: func(ctx context.Context, key string, _ db.Transfer) error {
			_, err := send.Do(ctx, key)
			return err
		},
		forget: func(ctx context.Context, owner string) { _, _ = drop.Do(ctx, owner) },
	}))
	p.Resume(b.events)
	p.Resume(b.payouts)
	return b
}

func TestTransferSurvivesEveryFault(t *testing.T) {
	t.Parallel()
	d := newDatabase(t)
	idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
		b := simulated(p, nil, nil, idemtest.After())
		return idemtest.HTTP(must(b.routes(nil)), request(t.Context(), testenv.Nobody+"/transfers", "k", "bob"))
	}, d.emptied(), idemtest.WithLateRetry(lateRetry), idemtest.WithCheck(func(idemtest.End) error { return d.audit(t.Context(), 1, 0) }),
		idemtest.WithEarlierVersions("testdata/transfer"))
}

func TestPayoutSurvivesEveryFault(t *testing.T) {
	t.Parallel()
	d := newDatabase(t)
	idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
		payment := p.Effect("payment", idemtest.KeyedFor(24*time.Hour))
		b := simulated(p, func(ctx context.Context, key string, _ order) error {
			_, err := payment.Do(ctx, key)
			return err
		}, payment, idemtest.After("payment"))
		return idemtest.HTTP(must(b.routes(nil)), request(t.Context(), testenv.Nobody+"/payouts", "k", "DE02"))
	}, d.emptied(), idemtest.WithLateRetry(lateRetry), d.payoutsMatchPayments(t.Context()), idemtest.WithEarlierVersions("testdata/payout"))
}

func TestDeclinedPayoutGivesTheMoneyBackDespiteEveryFault(t *testing.T) {
	t.Parallel()
	d := newDatabase(t)
	idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
		b := simulated(p, func(context.Context, string, order) error { return errDeclined }, nil)
		return idemtest.HTTP(must(b.routes(nil)), request(t.Context(), testenv.Nobody+"/payouts", "k", "DE02"))
	}, d.emptied(), idemtest.WantFailure(), idemtest.WithLateRetry(lateRetry), d.payoutsMatchPayments(t.Context()),
		idemtest.WithEarlierVersions("testdata/declined"))
}
