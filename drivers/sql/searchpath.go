package idemsql

import (
	"context"
	"database/sql"
	"errors"
	"strings"

	"github.com/idem-go/idem/driver"
)

// On PostgreSQL, a transaction may change its search_path, for example to the schema of a tenant. A claim uses the table
// that the path leads to, so each tenant can have one. If the path leads to none, and after the function has run, the
// store needs its home: the table that the pool's own path leads to, named with its schema.

// findHome sets s.home if the database is PostgreSQL and the table exists.
func (s *Store) findHome(ctx context.Context) error {
	if s.dialect.templates[stLocate] == "" || s.home.Load() != nil {
		return nil
	}
	var schema string
	err := s.db.QueryRowContext(ctx, s.replaceTable(
		`SELECT CAST(CAST(relnamespace AS regnamespace) AS text) FROM pg_class WHERE oid = to_regclass('{table}')`)).Scan(&schema)
	if errors.Is(err, sql.ErrNoRows) || strings.ContainsAny(schema, `:{'\`) { // templates cannot contain such a name
		return nil
	}
	if err != nil {
		return err
	}

	home := &Store{pool: pool{db: s.db, conns: s.conns}, place: s.place, dialect: s.dialect, config: s.config, maxOutcome: s.maxOutcome}
	home.schema = schema
	home.config.table = schema + "." + s.config.table
	home.statements = s.dialect.statements(&home.config)
	home.statements[stLocate].sql = strings.ReplaceAll(home.statements[stLocate].sql, "{unqualified}", s.config.table)
	home.second = &home.pool
	if s.second != &s.pool {
		home.second = &pool{db: s.second.db, conns: s.second.conns}
	}
	s.home.CompareAndSwap(nil, home)
	return nil
}

// atHome returns the session with statements for the home table. If there is none, it returns s and false.
func (s session) atHome() (session, bool) {
	home := s.home.Load()
	if home == nil {
		return s, false
	}
	switch s.on {
	case &s.pool:
		s.on = &home.pool
	case s.second:
		s.on = home.second
	}
	s.Store = home
	return s, true
}

// stLocate returns one of these numbers if the path does not lead to the home table.
const (
	pathHasNoTable    = 1
	pathHasOtherTable = 2
)

// locate is [session.lookUp] for a joined transaction. It also returns the session in which to claim the key.
func (s session) locate(ctx context.Context, p *driver.ClaimParams, a *args) (session, driver.ClaimResult, error) {
	if home, ok := s.atHome(); ok {
		n, seen, err := home.readWithNumber(ctx, stLocate, a)
		switch {
		case err != nil:
			return s, driver.ClaimResult{}, err
		case n == pathHasNoTable:
			s = home
		case n == pathHasOtherTable:
		case seen == nil:
			return s, driver.ClaimResult{}, nil
		default:
			v, err := judge(seen, p)
			return s, v.answer, err
		}
	}
	_, res, err := s.lookUp(ctx, p, a)
	return s, res, err
}

// atClaim returns the session with statements for the table that has the claim. If that is not known, it returns false.
func (s session) atClaim() (session, bool) {
	if s.claimedIn == nil || *s.claimedIn == nil {
		return s, false
	}
	if home, ok := s.atHome(); ok && home.schema == string(*s.claimedIn) {
		return home, true
	}
	return s, true
}

// completeInside stores the outcome in the table that has the claim.
func (s session) completeInside(ctx context.Context, c *driver.CompleteParams) (driver.CompleteResult, error) {
	if at, ok := s.atClaim(); ok {
		return at.complete(ctx, c)
	}
	if home, ok := s.atHome(); ok {
		if res, err := home.complete(ctx, c); !errors.Is(err, driver.ErrLost) {
			return res, err
		}
	}
	return s.complete(ctx, c)
}
