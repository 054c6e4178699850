package idemsql

import (
	"cmp"
	"context"
	"database/sql"
	"sync/atomic"

	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
)

// preparedStatements holds the statements of one table that were prepared on one pool.
type preparedStatements [stmt.Total]atomic.Pointer[sql.Stmt]

func (p *pool) preparedFor(t *table) *preparedStatements {
	if t.isQualified() {
		return &p.preparedQualified
	}
	return &p.prepared
}

// prepare prepares a statement once per pool, and database/sql then repeats that on each connection
// that uses it. Don't call it while holding a connection, because it may need a second one.
func (p *pool) prepare(ctx context.Context, t *table, id stmt.ID) (*sql.Stmt, error) {
	slot := &p.preparedFor(t)[id]
	if st := slot.Load(); st != nil {
		return st, nil
	}
	st, err := p.handle.PrepareContext(ctx, t.statements[id].SQL)
	if err != nil {
		return nil, err
	}
	if !slot.CompareAndSwap(nil, st) {
		// Another call won the race. Close our copy in the background, because its connection may
		// now be waiting for a lock.
		go func() { _ = st.Close() }()
		return slot.Load(), nil
	}
	return st, nil
}

// completionTable returns the table to prepare stmt.Complete for. It prefers the qualified table,
// because the function may change the search path.
func (db *database) completionTable() *table { return cmp.Or(db.qualifiedTable.Load(), db.table) }

func (db *database) txStatementsPrepared(p *pool) bool {
	return db.config.unprepared || db.config.isPgx ||
		p.preparedFor(db.table)[stmt.ClaimExisting].Load() != nil && p.preparedFor(db.completionTable())[stmt.Complete].Load() != nil
}

// prepareTxStatements prepares a transaction's statements before it begins, because preparing them
// later could need a second connection.
func (db *database) prepareTxStatements(ctx context.Context, p *pool) error {
	if db.txStatementsPrepared(p) {
		return nil
	}
	c, err := p.conns.Reserve(ctx) // reserve only a slot, since database/sql picks the connections
	if err != nil {
		return err
	}
	defer c.Release()
	watch := p.conns.WatchIfExhausted()
	defer watch.Stop()

	for _, id := range [...]stmt.ID{stmt.ClaimInTx, stmt.ReadInTx, stmt.ClaimExisting, stmt.Complete} {
		t := db.table
		if id == stmt.Complete {
			t = db.completionTable()
		}
		err := c.Do(ctx, func(ctx context.Context) error {
			_, err := p.prepare(ctx, t, id)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
