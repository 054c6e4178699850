package idemsql

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"testing"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
)

// dueRows is a backlog, of which only every second row counts as purged.
type dueRows struct {
	left, requests int
	err            error
}

func (d *dueRows) handle(_ context.Context, _ int64, limit int) (found, counted int, err error) {
	d.requests++
	if d.requests > 100 {
		return 0, 0, errors.New("too many requests")
	}
	found = min(limit, d.left)
	d.left -= found
	return found, (found + 1) / 2, d.err
}

func TestPurgeContinuesUntilItsLimitAnErrorOrTheLastRow(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		rows        dueRows
		limit, want int
	}{
		"the limit":    {dueRows{left: 1000}, 100, 100},
		"the last row": {dueRows{left: 130}, 1000, 65},
		"an error":     {dueRows{left: 1000, err: errDiskFull}, 1000, maxKeysPerStatement / 2},
	} {
		if got, err := purgeDueRows(t.Context(), c.rows.handle, c.limit); got != c.want || !errors.Is(err, c.rows.err) {
			t.Errorf("%s: got %d and %v, want %d and %v", name, got, err, c.want, c.rows.err)
		}
	}
}

func TestNextSweepSkipsRowsOnlyIfThisOneHandledThemAll(t *testing.T) {
	t.Parallel()
	const earliest, now, limit = 1, 2, 100
	for backlog, want := range map[int]int64{0: now, limit - 1: now, 2 * limit: earliest} {
		rows := dueRows{left: backlog}
		got, err := sweepDueRows(t.Context(), rows.handle, sql.NullInt64{Int64: earliest, Valid: backlog > 0}, now, limit)
		if err != nil || got != want || rows.left != max(backlog-limit, 0) {
			t.Errorf("with %d rows: got the cursor %d, %d rows left, and %v; want the cursor %d", backlog, got, rows.left, err, want)
		}
	}
}

func TestEraseTaskWaitsOnlyWhileAnOutcomeMayStillBeStored(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		record *row.Record
		age    int64
		want   bool
	}{
		"no record":                   {nil, 0, false},
		"a garbled record":            {&row.Record{State: driver.StateClaimed, Garbled: true}, 0, false},
		"a running function":          {&row.Record{State: driver.StateClaimed}, row.FenceMemory, true},
		"a new task, a released key":  {&row.Record{State: driver.StateReleased}, 0, true},
		"an old task, a released key": {&row.Record{State: driver.StateReleased, Retention: sql.NullInt64{Valid: true}}, row.FenceMemory, false},
		"an outcome kept forever":     {&row.Record{State: driver.StateCompleted}, row.FenceMemory, false},
	} {
		if _, got := (eraseTask{ageMicros: c.age}).recheckDelay(c.record); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

type panickingConnector struct{ sqldriver.Connector }

func (panickingConnector) Connect(context.Context) (sqldriver.Conn, error) { panic("bug") }

func TestPanicInASweepIsLoggedInsteadOfEndingTheProcess(t *testing.T) {
	t.Parallel()
	db := scriptedDatabase(t, PostgreSQL.definition(), nil)
	var log testenv.Log
	db.log = new(traits.Log)
	db.log.Adopt(log.Logger())
	handle := sqlx.NewDb(sql.OpenDB(panickingConnector{}), "")
	defer handle.Close()
	db.openPools(handle)

	(&sweeper{db: db}).sweepAndCloseSender(t.Context(), db.table, statementSender{})
	log.WantLines(t, 1, "panicked while deleting", "panic=bug")
}
