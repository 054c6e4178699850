package idemsql

import (
	"context"
	"database/sql"

	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
)

// prepare returns the prepared statement, which database/sql prepares again on each connection that it uses. A caller
// that holds a connection must not call prepare, which may need a second connection.
func (s *Store) prepare(ctx context.Context, p *pool, id stmt.ID) (*sql.Stmt, error) {
	if st := p.prepared[id].Load(); st != nil {
		return st, nil
	}
	st, err := p.db.PrepareContext(ctx, s.statements[id].SQL)
	if err != nil {
		return nil, err
	}
	if !p.prepared[id].CompareAndSwap(nil, st) {
		// Another call prepared the statement first. Close runs in the background, because its connection may now wait for a lock.
		go func() { _ = st.Close() }()
		return p.prepared[id].Load(), nil
	}
	return st, nil
}

// txStatementsPrepared reports whether the statements of a transaction are prepared on p, or need no preparation.
func (s *Store) txStatementsPrepared(p *pool) bool {
	qualified, _ := executor{Store: s, targetPool: p}.forQualifiedStore()
	return s.config.unprepared || s.config.isPgx ||
		p.prepared[stmt.ClaimExisting].Load() != nil && qualified.targetPool.prepared[stmt.Complete].Load() != nil
}

// prepareTxStatements prepares the statements of a transaction before it begins.
func (s *Store) prepareTxStatements(ctx context.Context, p *pool) error {
	if s.txStatementsPrepared(p) {
		return nil
	}
	c, err := p.conns.Reserve(ctx) // the pool chooses the connections
	if err != nil {
		return err
	}
	defer c.Release()

	qualified, _ := executor{Store: s, targetPool: p}.forQualifiedStore()
	for _, id := range [...]stmt.ID{stmt.ClaimInTx, stmt.ReadInTx, stmt.ClaimExisting, stmt.Complete} {
		in := executor{Store: s, targetPool: p}
		if id == stmt.Complete {
			in = qualified
		}
		err := c.Do(ctx, func(ctx context.Context) error {
			_, err := in.prepare(ctx, in.targetPool, id)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
