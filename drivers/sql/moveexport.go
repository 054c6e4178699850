package idemsql

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/moving"
	rules "github.com/idem-go/idem/internal/driverkit/record"
)

var _ driver.Mover = (*Store)(nil)

// Export implements [driver.Mover]. If there are many steps, it keeps their links in an encrypted temporary file.
func (s *Store) Export(ctx context.Context, p driver.ExportParams) error {
	space := moving.SpaceOf(p.KeySpace)
	ctx, cancel := context.WithCancel(ctx)
	var counter sync.WaitGroup
	defer counter.Wait()
	defer cancel()
	var count atomic.Int64 // 0 until it's known, and again once it's reported
	if p.Expect != nil && p.Since.IsZero() {
		counter.Go(func() {
			all := tableScan{db: &s.db, ranges: sortRanges(append(callRanges(space), stepRanges(space)...))}
			total, _ := all.count(ctx) // only the display of progress needs it
			count.Store(total)
		})
	}

	links := linkIndex{db: &s.db, space: space, since: p.Since, yieldMark: p.Yield}
	defer links.close()
	yield := func(r *scannedRow) error {
		if total := count.Swap(0); total > 0 {
			p.Expect(int(total))
		}
		e, err := r.toEntry()
		if err == nil {
			err = links.addTo(ctx, &e)
		}
		if err != nil {
			return err
		}
		return p.Yield(e)
	}
	// Calls come first, so that an export that ends after one entry needn't read the links.
	for _, ranges := range [][]scopeRange{callRanges(space), stepRanges(space)} {
		records := tableScan{
			db: &s.db, ranges: ranges, columns: "coalesce(purge_at, 0), {record}",
			targets: func(r *scannedRow) []any { return append([]any{&r.purgeAt}, r.Columns()...) },
		}
		if !p.Since.IsZero() {
			records.filter = "state <> {completed} OR " + endedSince(p.Since)
		}
		if err := records.each(ctx, yield); err != nil {
			return err
		}
	}
	return links.loadOnce(ctx)
}

func endedSince(t time.Time) string { return "ended_at >= " + strconv.FormatInt(t.UnixMicro(), 10) }

func (r *scannedRow) toEntry() (driver.Entry, error) {
	decoded, c := r.Decoded()
	decoded.ResumeAt = rules.Time(max(-r.purgeAt, 0))
	e := moving.ToEntry(r.key, &decoded, c)
	if err := r.Check(); err != nil {
		return e, fmt.Errorf("%s: %w", e.String(), err)
	}
	return e, nil
}
