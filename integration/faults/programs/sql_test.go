package programs

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"

	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// sqlDatabase is a [database] with SQL.
type sqlDatabase struct {
	store  *idemsql.Store
	db     *sqlx.DB
	direct *sqlx.DB // the same database, with connections that do not break
	table  string   // the table of effects
}

// openSQL returns a function that opens a database of a backend. name is the driver of
// database/sql.
func openSQL(name string, backend testenv.Name, dsn func(string) string) func(testing.TB) *store {
	return func(t testing.TB) *store {
		t.Helper()
		return newTables(t, name, dsn(testenv.Backend(t, backend)))
	}
}

func newTables(t testing.TB, name, dsn string) *store {
	t.Helper()
	direct := sqlx.MustOpen(name, dsn)
	t.Cleanup(func() { _ = direct.Close() })
	if name != "sqlite" {
		dsn = breaking(t, dsn)
	}
	db, err := sqlx.Open(name, dsn)
	testenv.Must(t, err)
	t.Cleanup(func() { _ = db.Close() })
	db.SetMaxOpenConns(4 * atOnce)
	db.SetMaxIdleConns(4 * atOnce)
	effects := &sqlDatabase{db: db, direct: direct, table: "programs_" + strconv.FormatUint(rand.Uint64(), 36)}
	s := &store{db: effects}
	contexts := []context.Context{t.Context(), testenv.ForceBatches(t)(t).Context()}
	for i, ctx := range contexts {
		table := idemsql.WithTable(fmt.Sprintf("%s_%d", effects.table, i))
		_, err := idemsql.Open(t.Context(), direct, table)
		testenv.Must(t, err)
		d, err := idemsql.New(ctx, db, table)
		for try := 1; err != nil && try < 10; try++ { // the connections of db break at random
			d, err = idemsql.New(ctx, db, table)
		}
		testenv.Must(t, err)
		s.drivers[i] = d
	}
	effects.store = s.drivers[0].(*idemsql.Store)
	direct.MustExec("CREATE TABLE " + effects.table + " (program VARCHAR(40) NOT NULL, run VARCHAR(40) NOT NULL)")
	direct.MustExec("CREATE INDEX " + effects.table + "_program ON " + effects.table + " (program, run)")
	t.Cleanup(func() {
		for _, suffix := range []string{"", "_0", "_0_version", "_1", "_1_version"} {
			direct.MustExec("DROP TABLE " + effects.table + suffix)
		}
	})
	return s
}

func (d *sqlDatabase) transact(ctx context.Context, body func(context.Context) bool) bool {
	tx, err := d.db.BeginTxx(ctx, nil)
	if err != nil {
		return false
	}
	defer func() { _ = tx.Rollback() }()
	return body(d.store.Join(ctx, tx)) && tx.Commit() == nil
}

func (d *sqlDatabase) enlist(ctx context.Context, body func(context.Context) error) error {
	tx, err := d.db.BeginTxx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	ctx, err = d.store.Enlist(ctx, tx)
	if err != nil {
		return err
	}
	if err := body(ctx); err != nil {
		return err
	}
	return tx.Commit()
}

func (*sqlDatabase) inTransaction(ctx context.Context) bool {
	_, ok := idemsql.Tx(ctx)
	return ok
}

func (d *sqlDatabase) write(ctx context.Context, program, run string) error {
	tx, _ := idemsql.Tx(ctx)
	return d.insert(ctx, tx, program, run)
}

func (d *sqlDatabase) insert(ctx context.Context, tx *sqlx.Tx, program, run string) error {
	return testenv.ErrorOf(tx.ExecContext(ctx, tx.Rebind("INSERT INTO "+d.table+" (program, run) VALUES (?, ?)"), program, run))
}

func (d *sqlDatabase) committed(ctx context.Context, program string) (runs []string, err error) {
	err = d.direct.SelectContext(ctx, &runs, d.db.Rebind("SELECT run FROM "+d.table+" WHERE program = ?"), program)
	return runs, err
}

func (d *sqlDatabase) spoil(ctx context.Context, program string) {
	tx, _ := idemsql.Tx(ctx)
	switch d.db.DriverName() {
	case "mysql":
		d.deadlock(ctx, tx, program)
	case "sqlite": // SQLite rolls back if a write is interrupted
		ctx, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
		defer cancel()
		_, _ = tx.ExecContext(ctx, "INSERT INTO "+d.table+" (program, run) "+
			"WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT 'interrupted', i FROM n")
	default:
		_, _ = tx.ExecContext(ctx, "SELECT 1 / 0")
	}
}

// deadlock causes a deadlock between tx and another transaction. The database rolls back tx,
// because the other transaction has written more.
func (d *sqlDatabase) deadlock(ctx context.Context, tx *sqlx.Tx, program string) {
	id := testenv.UniqueName()
	lock := "UPDATE " + d.table + " SET run = run WHERE program = ? AND run = ?"
	for _, row := range []string{"a", "b"} {
		if _, err := d.db.ExecContext(ctx, "INSERT INTO "+d.table+" (program, run) VALUES (?, ?)", id, row); err != nil {
			return
		}
	}
	other, err := d.db.BeginTxx(ctx, nil)
	if err != nil {
		return
	}
	defer func() { _ = other.Rollback() }()
	for i := range 30 {
		_ = d.insert(ctx, other, program, "rolled back "+strconv.Itoa(i))
	}
	_, _ = other.ExecContext(ctx, lock, id, "b")
	_, _ = tx.ExecContext(ctx, lock, id, "a")
	waits := make(chan struct{})
	go func() {
		defer close(waits)
		_, _ = other.ExecContext(ctx, lock, id, "a")
	}()
	_, _ = tx.ExecContext(ctx, lock, id, "b")
	<-waits
}
