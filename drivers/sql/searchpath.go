package idemsql

import (
	"cmp"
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
	var schema, path string
	err := s.db.QueryRowContext(ctx, s.replaceTable(
		`SELECT CAST(CAST(relnamespace AS regnamespace) AS text), `+postgresPath+` FROM pg_class WHERE oid = to_regclass('{table}')`,
	)).Scan(&schema, &path)
	if errors.Is(err, sql.ErrNoRows) || !fitsTemplates(schema) {
		return nil
	}
	if err != nil {
		return err
	}

	home := &Store{pool: pool{db: s.db, conns: s.conns}, place: s.place, dialect: s.dialect, config: s.config, maxOutcome: s.maxOutcome}
	home.log = s.log
	home.schema = schema
	home.path = path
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

// fitsTemplates reports whether the template of a statement can contain the name.
func fitsTemplates(name string) bool { return !strings.ContainsAny(name, `:{'\`) }

// claimSite is where a transaction has claimed its key. Its fields are nil if that is not known.
type claimSite struct {
	schema []byte // of the table, quoted if necessary
	path   []byte // the schemas of the search_path at that time, as an array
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
	if s.claimedIn == nil || s.claimedIn.schema == nil {
		return s, false
	}
	if home, ok := s.atHome(); ok && home.schema == string(s.claimedIn.schema) {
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

// beforePathChanged returns the session for the table that the search_path led to when t claimed its key. Calls of Later belong
// there, because Resume does not know a path that a function has set.
//
// The application's own transaction does not tell what its path was. Its calls go to the home table, unless the pool may have
// chosen the path of a tenant.
func (s session) beforePathChanged(ctx context.Context, t *transaction) (session, error) {
	home, hasHome := s.atHome()
	if t.begunBy == nil || t.begunBy.claimedIn.schema == nil {
		if s.place.Varies() {
			return s, nil
		}
		return home, nil
	}

	site := t.begunBy.claimedIn
	schema := string(site.schema)
	switch {
	case hasHome && home.path == string(site.path):
		return home, nil
	case t.begunBy.config.table != s.config.table:
		schema = ""
		err := s.tx.Query(ctx, s.replaceTable(postgresFindInPath), []any{string(site.path)}, func(scan func(...any) error) error {
			return scan(&schema)
		})
		if err != nil {
			return s, err
		}
	}

	if hasHome && (schema == "" || schema == home.schema) {
		return home, nil
	}
	if fitsTemplates(schema) {
		s.inSchema = schema
	}
	return s, nil
}

// postgresFindInPath returns the first of the given schemas that has the table.
const postgresFindInPath = `
SELECT quote_ident(name) FROM unnest(CAST(CAST($1 AS text) AS text[])) WITH ORDINALITY AS path (name, place)
WHERE to_regclass(quote_ident(name) || '.{table}') IS NOT NULL ORDER BY place LIMIT 1`

// statement returns a statement for the table of the session.
func (s session) statement(id statementID) *statement {
	if s.inSchema == "" {
		return &s.statements[id]
	}
	c := s.config
	c.table = s.inSchema + "." + c.table
	compiled := s.dialect.compile(cmp.Or(s.dialect.templates[id], portable[id]), &c)
	return &compiled
}
