package admin

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/traits"
)

// These keep the overview of a huge store, or of a huge backlog, usable. A search that reaches either
// limit leaves a gap.
const (
	searchTimeout      = 10 * time.Second
	maxRecordsSearched = 100_000
)

// Gaps says which kinds of record weren't looked for in the whole store, so that their counts are
// only lower bounds.
type Gaps struct {
	UnknownPartial     bool
	PendingPartial     bool // unfinished calls and waiting jobs
	OpenPartial        bool // stuck, running, and released records
	DeadLettersPartial bool
}

// searchRest has the server find what it can of the operation's records that need attention. It passes
// those that may have no outcome to seeOpen, and those that may belong to a dead letter to seeJobs. It
// calls them concurrently, and may pass a record twice. operation may be empty.
func (s *Store) searchRest(ctx context.Context, operation string, seeOpen, seeJobs func([]driver.Record)) (Gaps, error) {
	limited, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	search := func(isFiltered bool, p driver.ListParams, size int, see func([]driver.Record)) (isPartial bool, err error) {
		if !isFiltered {
			return true, nil
		}
		next, err := scanRecords(limited, s.driver.Lister, p, size, see)
		if err != nil && limited.Err() != nil {
			return true, ctx.Err()
		}
		return next != "", err
	}

	abilities := traits.Of(s.driver)
	open := driver.ListParams{KeySpace: operation, SkipCompleted: true, SkipSteps: true}
	pending, unknown := open, open
	pending.Unfinished = true
	unknown.State = driver.StateUncertain
	maxOpen := maxRecordsSearched
	if abilities.FiltersUnfinished {
		maxOpen = DefaultScan // don't read a backlog twice
	}

	var gaps Gaps
	var searches sync.WaitGroup
	var openErr, pendingErr, jobsErr error
	searches.Go(func() {
		gaps.OpenPartial, openErr = search(abilities.FiltersLists, open, maxOpen, seeOpen)
		if gaps.OpenPartial && openErr == nil { // a backlog mustn't hide the unknown outcomes behind it
			gaps.UnknownPartial, openErr = search(abilities.FiltersLists || abilities.IndexesUnknown, unknown, ScanAll, seeOpen)
		}
	})
	searches.Go(func() {
		gaps.PendingPartial, pendingErr = search(abilities.FiltersUnfinished, pending, maxRecordsSearched, seeOpen)
	})
	gaps.DeadLettersPartial, jobsErr = search(abilities.FiltersFailedJobs, driver.ListParams{FailedJobs: true}, ScanAll, seeJobs)
	searches.Wait()

	gaps.PendingPartial = gaps.PendingPartial && gaps.OpenPartial
	return gaps, cmp.Or(openErr, pendingErr, jobsErr)
}

// oneAtATime returns a function that calls see while it holds mu.
func oneAtATime(mu *sync.Mutex, see func([]driver.Record)) func([]driver.Record) {
	return func(records []driver.Record) {
		mu.Lock()
		defer mu.Unlock()
		see(records)
	}
}
