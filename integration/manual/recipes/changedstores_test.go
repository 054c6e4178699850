package recipes_test

// This file follows the advice under "Stores and guarantees" in deploy-a-change.md.

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// bookWithRetention makes a call whose only step is a write on another store, in a new process. The call
// is resumable, so that its key outlives the step's commit record.
func (s *shop) bookWithRetention(retention time.Duration, crashAfterCommit bool) error {
	return s.start().bookOn(s.start(), retention, crashAfterCommit)
}

func (p *process) bookOn(ledgerProcess *process, retention time.Duration, crashAfterCommit bool) error {
	orders := p.op("orders", idem.AtLeastOnce, idem.WithRetention(retention))
	ledger := ledgerProcess.op("ledger", idem.ExactlyOnce)
	write := func(ctx context.Context) (bool, error) {
		if crashAfterCommit {
			if err := idem.AfterCommit(ctx, func(context.Context) { p.crash() }); err != nil {
				return false, err
			}
		}
		return true, book(ctx, "book")
	}
	pay := must(idem.Wrap(orders, "pay", orderAsKey, func(ctx context.Context, _ string) (bool, error) {
		return idem.StepOn(ctx, ledger, "book", write)
	}, idem.Resumable()))
	return p.untilCrash(func() error { return testenv.ErrorOf(pay(p.ctx, "tea")) })
}

func TestRaisedRetentionRepeatsAnInterruptedStep(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	expect(t, "the first call failed", s.bookWithRetention(day, true) != nil, true)
	s.passAndPurge(4 * day)
	testenv.Must(t, s.bookWithRetention(30*day, false))
	expect(t, "ledger", s.ledger(), "book, book")
}

func TestInterruptedStepOnItsCallsOwnStoreOutlastsAnyRetention(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	crashing := s.start()
	expect(t, "the first call failed", crashing.bookOn(crashing, day, true) != nil, true)
	s.passAndPurge(4 * day)
	next := s.start()
	testenv.Must(t, next.bookOn(next, 30*day, false))
	expect(t, "ledger", s.ledger(), "book")
}

func TestUnchangedRetentionRefusesAnInterruptedStep(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	expect(t, "the first call failed", s.bookWithRetention(day, true) != nil, true)
	s.passAndPurge(4 * day)
	expect(t, "the retry's outcome is unknown", errors.Is(s.bookWithRetention(day, false), idem.ErrOutcomeUnknown), true)
	expect(t, "ledger", s.ledger(), "book")
}

func TestRetentionCanBeRaisedAfterInterruptedCallsFinish(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	expect(t, "the first call failed", s.bookWithRetention(day, true) != nil, true)
	s.pass(time.Hour)
	testenv.Must(t, s.bookWithRetention(day, false))
	s.passAndPurge(20 * time.Hour)
	testenv.Must(t, s.bookWithRetention(30*day, false))
	expect(t, "ledger", s.ledger(), "book")
}

func TestRowsCanBeCopiedToAnotherKindOfDatabase(t *testing.T) {
	t.Parallel()
	for from, to := range map[testenv.Name]testenv.Name{
		testenv.SQLite:   testenv.Postgres,
		testenv.MySQL:    testenv.Postgres,
		testenv.Postgres: testenv.MySQL,
	} {
		t.Run(string(from+" to "+to), func(t *testing.T) {
			t.Parallel()
			source := allstores.NewPlace(t, from)
			target := allstores.NewPlace(t, to)
			var charges []string
			pay := func(place allstores.Place, order string, afterCharge error) error {
				orders := stores.Operation(t, "orders", place.Open(t).Driver, idem.AtLeastOnce)
				return idem.Do(t.Context(), order, func(ctx context.Context) error {
					_, err := idem.Step(ctx, "charge", func(context.Context) (bool, error) {
						charges = append(charges, order)
						return true, nil
					})
					return errors.Join(err, afterCharge)
				}, idem.On(orders), teaFingerprint)
			}

			testenv.Must(t, pay(source, "finished", nil))
			expect(t, "the unfinished call", pay(source, "unfinished", errTimeout), errTimeout)
			copyRecordRows(t, source, target)
			for _, order := range []string{"finished", "unfinished", "new"} {
				testenv.Must(t, pay(target, order, nil))
			}
			expect(t, "charges", charges, []string{"finished", "unfinished", "new"})
		})
	}
}

func copyRecordRows(t *testing.T, source, target allstores.Place) {
	t.Helper()
	db := target.Open(t).DB
	rows := must(source.Open(t).DB.Queryx("SELECT * FROM " + source.Table)) //nolint:unqueryvet // a copy needs every column
	defer rows.Close()
	for rows.Next() {
		row := map[string]any{}
		testenv.Must(t, rows.MapScan(row))
		columns := slices.Collect(maps.Keys(row))
		must(db.NamedExec("INSERT INTO "+target.Table+" ("+strings.Join(columns, ", ")+") VALUES (:"+strings.Join(columns, ", :")+")", row))
	}
	testenv.Must(t, rows.Err())
}
