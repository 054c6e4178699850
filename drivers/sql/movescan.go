package idemsql

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/drivers/sql/internal/row/param"
	"github.com/idem-go/idem/internal/driverkit/moving"
)

// A move reads the table with short statements, so that it's within any statement timeout, works through a
// pooler, and holds no connection while it writes.
const (
	minPageRows  = 16
	maxPageRows  = 4096
	maxPageBytes = 4 << 20
	windowRows   = 50_000 // how many rows one statement with a filter examines
)

// scopeRange has the scopes that are at least from, and below to.
type scopeRange struct{ from, to string }

func onlyScope(scope string) scopeRange { return scopeRange{scope, scope + "\x00"} }

// scopesBeginning takes a prefix that ends with a comma, which sorts just before a hyphen.
func scopesBeginning(prefix string) scopeRange {
	return scopeRange{prefix, strings.TrimSuffix(prefix, ",") + "-"}
}

// callRanges returns the scopes of a key space's calls, in order.
func callRanges(space moving.Space) []scopeRange {
	if space.Plain == space.Nested {
		return []scopeRange{scopesBeginning(space.Nested)}
	}
	return sortRanges([]scopeRange{scopesBeginning(space.Nested), onlyScope(space.Plain)})
}

// stepRanges returns the other scopes. Those begin with the length of their call's scope, so each length
// is a range of its own.
func stepRanges(space moving.Space) (ranges []scopeRange) {
	for length := len(space.Nested); length <= driver.MaxKeyPart; length++ {
		ranges = append(ranges, scopesBeginning(strconv.Itoa(length)+":"+space.Nested))
	}
	return sortRanges(ranges)
}

func sortRanges(ranges []scopeRange) []scopeRange {
	slices.SortFunc(ranges, func(a, b scopeRange) int { return strings.Compare(a.from, b.from) })
	return ranges
}

// scannedRow is a row of a [tableScan]. Each scan selects only some of its fields.
type scannedRow struct {
	row.Record

	key     driver.Key
	purgeAt int64
}

// tableScan reads ranges of scopes in the order of the primary key.
type tableScan struct {
	db      *database
	ranges  []scopeRange // in order; those that were read are removed
	columns string       // after the scope and ID
	targets func(*scannedRow) []any
	filter  string // may be empty

	// lockTimeout, unless it's 0, makes a scan with a filter wait this long for a shared lock on each row.
	lockTimeout time.Duration

	after     driver.Key
	windowEnd driver.Key // only with a filter
	pageRows  int
}

func (s *tableScan) each(ctx context.Context, f func(*scannedRow) error) error {
	for s.skipToNextRange() {
		page, isLast, err := s.nextPage(ctx)
		if err != nil {
			return s.db.wrapError("scan", err)
		}
		for _, r := range page {
			if err := f(r); err != nil {
				return err
			}
		}
		if isLast {
			break
		}
	}
	return nil
}

func (s *tableScan) skipToNextRange() (found bool) {
	for len(s.ranges) > 0 && s.after.Scope >= s.ranges[0].to {
		s.ranges = s.ranges[1:]
	}
	if len(s.ranges) > 0 && s.after.Scope < s.ranges[0].from {
		s.after, s.pageRows = driver.Key{Scope: s.ranges[0].from}, minPageRows
	}
	return len(s.ranges) > 0
}

// nextPage returns the next rows of the ranges. A query without a filter has no upper bound, because PostgreSQL
// might otherwise sort the whole range for each page. The rows beyond the range show which one to read next.
func (s *tableScan) nextPage(ctx context.Context) (page []*scannedRow, isLast bool, err error) {
	condition := s.db.dialect.Bulk.FollowsKey
	if s.filter != "" {
		if hasRows, err := s.findWindow(ctx); err != nil || !hasRows {
			return nil, false, err
		}
		condition += " AND " + s.db.dialect.Bulk.UpToEnd + " AND (" + s.filter + ")"
	}
	template := "SELECT scope, id, " + s.columns + s.inOrder(condition) + " LIMIT " + strconv.Itoa(s.pageRows)
	if s.lockTimeout > 0 {
		template += dialect.WithSharedLock
	}
	page, isFull, err := s.query(ctx, template, s.targets)
	switch {
	case err != nil:
		return nil, false, err
	case isFull:
		s.pageRows = min(2*len(page), maxPageRows)
		s.after = page[len(page)-1].key
	case s.filter != "":
		s.after = s.windowEnd
	default:
		isLast = true
	}
	return slices.DeleteFunc(page, func(r *scannedRow) bool { return !s.wants(r.key.Scope) }), isLast, nil
}

func (s *tableScan) wants(scope string) bool {
	for _, r := range s.ranges {
		if scope < r.to {
			return scope >= r.from
		}
	}
	return false
}

// findWindow limits the next query with a filter.
func (s *tableScan) findWindow(ctx context.Context) (hasRows bool, err error) {
	if s.after.Scope < s.windowEnd.Scope || s.after.Scope == s.windowEnd.Scope && s.after.ID < s.windowEnd.ID {
		return true, nil
	}
	if s.lockTimeout == 0 { // a range that looks empty may have rows that aren't committed
		if hasRows, err := s.skipIfEmpty(ctx); err != nil || !hasRows {
			return false, err
		}
	}
	s.windowEnd, err = s.keyAhead(ctx, windowRows)
	if s.windowEnd == (driver.Key{}) || s.windowEnd.Scope >= s.ranges[0].to {
		s.windowEnd = driver.Key{Scope: s.ranges[0].to}
	}
	return true, err
}

// skipIfEmpty moves past the first range if it has no more rows.
func (s *tableScan) skipIfEmpty(ctx context.Context) (hasRows bool, _ error) {
	switch first, err := s.keyAhead(ctx, 0); {
	case err != nil:
		return false, err
	case first == driver.Key{}:
		s.ranges = nil
	case first.Scope >= s.ranges[0].to:
		s.after = driver.Key{Scope: first.Scope}
	default:
		hasRows = true
	}
	return hasRows, nil
}

// count returns how many rows the ranges have, in place of reading them.
func (s *tableScan) count(ctx context.Context) (total int64, _ error) {
	for s.skipToNextRange() {
		if hasRows, err := s.skipIfEmpty(ctx); err != nil {
			return 0, err
		} else if !hasRows {
			continue
		}
		statement := s.db.dialect.Compile("SELECT count(*) FROM {table} WHERE scope >= :scope AND scope < :end_scope", s.db.table.name)
		args := statement.Bind(&row.Args{param.Scope: []byte(s.ranges[0].from), param.EndScope: []byte(s.ranges[0].to)})
		var rows int64
		if err := s.db.queryUnprepared(ctx, statement.SQL, args, func(scan func(...any) error) error { return scan(&rows) }); err != nil {
			return 0, err
		}
		total, s.ranges = total+rows, s.ranges[1:]
	}
	return total, nil
}

// keyAhead returns the key that comes after skipping some rows, or zero if the table ends sooner.
func (s *tableScan) keyAhead(ctx context.Context, skipped int) (driver.Key, error) {
	template := "SELECT scope, id" + s.inOrder(s.db.dialect.Bulk.FollowsKey) + " LIMIT 1 OFFSET " + strconv.Itoa(skipped)
	rows, _, err := s.query(ctx, template, func(*scannedRow) []any { return nil })
	if err != nil || len(rows) == 0 {
		return driver.Key{}, err
	}
	return rows[0].key, nil
}

func (s *tableScan) inOrder(condition string) string {
	return " FROM {table}" + s.db.dialect.Bulk.UsePrimaryKey + " WHERE " + condition + " ORDER BY scope, id"
}

// query returns a statement's first rows. isFull means that it may have others.
func (s *tableScan) query(ctx context.Context, template string, targets func(*scannedRow) []any) (rows []*scannedRow, isFull bool, err error) {
	statement, a := s.db.dialect.Compile(template, s.db.table.name), new(row.Args)
	a[param.Scope], a[param.ID] = []byte(s.after.Scope), []byte(s.after.ID)
	a[param.EndScope], a[param.EndID] = []byte(s.windowEnd.Scope), []byte(s.windowEnd.ID)
	if s.lockTimeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, s.lockTimeout)
		defer cancel()
	}

	var size int
	var scope, id []byte // pgx cannot scan a bytea into a string
	var next scannedRow
	destinations := append([]any{&scope, &id}, targets(&next)...)
	err = s.db.retryRead(ctx, func() error {
		rows, size = nil, 0
		return s.db.queryUnprepared(ctx, statement.SQL, statement.Bind(a), func(scan func(...any) error) error {
			if size >= maxPageBytes {
				return nil
			}
			next = scannedRow{Unit: s.db.dialect.Unit}
			err := scan(destinations...)
			next.key = driver.Key{Scope: string(scope), ID: string(id)}
			rows, size = append(rows, new(next)), size+len(next.Outcome)
			return err
		})
	})
	if err != nil {
		return nil, false, err
	}
	return rows, len(rows) == s.pageRows || size >= maxPageBytes, nil
}

func (db *database) queryUnprepared(ctx context.Context, text string, args []any, f func(scan func(...any) error) error) error {
	to, err := db.poolExecutor().unpreparedSender(ctx)
	if err != nil {
		return err
	}
	return to.queryAndClose(ctx, text, args, f)
}
