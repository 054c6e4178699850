package idemsql

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/drivers/sql/internal/row/param"
	rules "github.com/idem-go/idem/internal/record"
)

// Inspect implements [driver.Inspector] with one read, or two with p.Unfinished, and takes no lock. If ctx carries a
// transaction of this store's pool, Inspect reads inside that transaction.
func (s *Store) Inspect(ctx context.Context, p driver.InspectParams) (driver.InspectResult, error) {
	in := s.executorIn(ctx)
	var r *row.Record
	var due int64
	err := s.reading(ctx, func() (err error) {
		r, err = in.read(ctx, row.KeyArgs(p.Key))
		if err == nil && p.Unfinished {
			_, err = in.queryRow(ctx, stmt.DueAt, row.KeyArgs(p.Key), &due)
		}
		return err
	})
	if err == nil && r != nil {
		err = r.Check()
	}
	if err != nil {
		return driver.InspectResult{}, s.failed("inspect", err)
	}
	if r == nil {
		return driver.InspectResult{}, nil
	}

	seen, c := r.Decoded()
	seen.ResumeAt = rules.Time(due)
	return seen.Inspect(&p, c), nil
}

// List implements [driver.Lister]. It returns the records in the order of their keys. It skips expired records and
// those that are not in the requested state, so any page can be short or empty, not only the last. For a corrupt
// record, List returns only the key, the fence and the format.
func (s *Store) List(ctx context.Context, p driver.ListParams) (res driver.ListResult, err error) {
	if p.Limit <= 0 {
		return res, fmt.Errorf("%w: Limit is %d, but must be above 0", driver.ErrInvalid, p.Limit)
	}
	after, err := parseCursor(p.After)
	if err != nil {
		return res, err
	}
	if p.After == "" {
		after.Scope = p.Scope // the empty ID comes before all others
	}
	in, a := s.executorIn(ctx), row.KeyArgs(after)
	a[param.Limit] = int64(p.Limit)
	a[param.Cut] = int64(math.MaxInt32 - 1)
	if p.MaxOutcome > 0 {
		a[param.Cut] = int64(min(p.MaxOutcome, math.MaxInt32-1))
	}
	err = s.reading(ctx, func() (err error) {
		res, err = in.page(ctx, a, &p)
		return err
	})
	if err != nil {
		return driver.ListResult{}, s.failed("list", err)
	}
	return res, nil
}

func (s executor) page(ctx context.Context, a *row.Args, p *driver.ListParams) (res driver.ListResult, err error) {
	var last driver.Key
	rows := 0
	err = s.each(ctx, stmt.List, a, func(k driver.Key, r *row.Record) {
		last = k
		rows++
		rec, found := r.Show(last)
		if r.Check() != nil {
			rec, found = driver.Record{Key: last, Fence: r.Fence, Format: int(r.Format)}, true
		}
		if found && k.Scope != linkScope && (p.State == 0 || p.State == rec.State) && (p.Scope == "" || p.Scope == last.Scope) {
			res.Records = append(res.Records, rec)
		}
	})
	if rows == p.Limit && (p.Scope == "" || p.Scope == last.Scope) {
		res.Next = last.String()
	}
	return res, err
}

// parseCursor returns the last key of the previous page. The cursor is the [driver.Key.String] of that key.
func parseCursor(s string) (driver.Key, error) {
	if s == "" {
		return driver.Key{}, nil
	}
	length, rest, _ := strings.Cut(s, ":")
	n, err := strconv.Atoi(length)
	if err != nil || n < 0 || n >= len(rest) || rest[n] != ':' {
		return driver.Key{}, fmt.Errorf("%w: After is %q, but must be empty or the Next of another page", driver.ErrInvalid, s)
	}
	return driver.Key{Scope: rest[:n], ID: rest[n+1:]}, nil
}
