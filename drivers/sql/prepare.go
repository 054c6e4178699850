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

// preparedFor returns the statements that were prepared for t on this pool.
func (p *pool) preparedFor(t *table) *preparedStatements {
	if t.isQualified() {
		return &p.preparedQualified
	}
	return &p.prepared
}

// prepare returns the prepared statement, which database/sql prepares again on each connection that it uses. A caller
// that holds a connection must not call prepare, which may need a second connection.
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
		// Another call prepared the statement first. Close runs in the background, because its connection may now wait for a lock.
		go func() { _ = st.Close() }()
		return slot.Load(), nil
	}
	return st, nil
}

// completionTable returns the table to prepare stmt.Complete for. It prefers the qualified table, because
// the function may change the search path.
func (db *database) completionTable() *table { return cmp.Or(db.qualifiedTable.Load(), db.table) }

// txStatementsPrepared reports whether the statements of a transaction are prepared on p, or need no preparation.
func (db *database) txStatementsPrepared(p *pool) bool {
	return db.config.unprepared || db.config.isPgx ||
		p.preparedFor(db.table)[stmt.ClaimExisting].Load() != nil && p.preparedFor(db.completionTable())[stmt.Complete].Load() != nil
}

// prepareTxStatements prepares the statements of a transaction before it begins.
func (db *database) prepareTxStatements(ctx context.Context, p *pool) error {
	if db.txStatementsPrepared(p) {
		return nil
	}
	c, err := p.conns.Reserve(ctx) // the pool chooses the connections
	if err != nil {
		return err
	}
	defer c.Release()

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
