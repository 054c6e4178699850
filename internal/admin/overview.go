package admin

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/traits"
)

// Overview holds the records that an operator should look at first.
type Overview struct {
	Counts    map[string]map[Status]int // the records that were read, by operation
	Urgent    []Record                  // unknown first, then stuck, unfinished, and damaged; oldest first within each group
	Running   []Record                  // oldest first
	Backlog   Backlog
	Functions []*Function // the job handlers with waiting jobs or dead letters, sorted by name
	Scanned   int         // how many records were read
	Partial   bool        // the store has more records than were read

	Unknown     int            // the unknown outcomes in Urgent
	DeadLetters map[string]int // by operation; Counts has an entry for each of those operations

	// These are false if the server found all such records, even though the rest is Partial.
	UnknownPartial, DeadLettersPartial bool

	jobs jobsByOperationAndName
}

// Overview counts the records and returns the ones that are unknown, stuck, unfinished, damaged, or
// running. It reads roughly size records, or all of them if size is [ScanAll]. Beyond those, it has
// the server search for unknown outcomes and dead letters, if the server can.
func (s *Store) Overview(ctx context.Context, size int) (Overview, error) {
	l, err := driverAs[driver.Lister](s, "list")
	if err != nil {
		return Overview{}, err
	}
	o := Overview{Counts: make(map[string]map[Status]int), jobs: make(jobsByOperationAndName)}
	finder := newDeadLetterFinder("", "")
	next, err := scanRecords(ctx, l, driver.ListParams{}, size, func(records []driver.Record) {
		o.add(records)
		finder.add(records)
	})
	if err != nil {
		return Overview{}, err
	}
	o.Partial = next != ""
	if o.Partial {
		if err := s.searchRest(ctx, l, &o, finder); err != nil {
			return Overview{}, err
		}
	}
	deadLetters, err := s.deadLettersIn(ctx, finder)
	if err != nil {
		return Overview{}, err
	}

	o.DeadLetters = make(map[string]int)
	for i := range deadLetters {
		job := &deadLetters[i].Record
		o.jobs.addDeadLetter(job)
		o.DeadLetters[operationOf(job.Key)]++
		o.countsOf(job.Key)
	}
	o.Urgent, o.Running, o.Functions = sortByUrgency(o.Urgent), sortByUrgency(o.Running), o.jobs.sorted()
	for i := range o.Urgent {
		if r := &o.Urgent[i]; r.Status == Unknown {
			o.Unknown++
			o.countsOf(r.Stored)[Unknown]++
		}
	}
	return o, nil
}

// searchTimeout keeps the overview of a huge store usable. What its searches found by then counts as
// partial.
const searchTimeout = 10 * time.Second

// searchRest adds the unknown outcomes and dead letters that the server can find by itself.
func (s *Store) searchRest(ctx context.Context, l driver.Lister, o *Overview, finder *deadLetterFinder) error {
	limited, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	search := func(isFiltered bool, p driver.ListParams, see func([]driver.Record)) (isPartial bool, err error) {
		if !isFiltered {
			return true, nil
		}
		if _, err = scanRecords(limited, l, p, ScanAll, see); err != nil && limited.Err() != nil {
			return true, ctx.Err()
		}
		return false, err
	}

	abilities := traits.Of(s.driver)
	var searches sync.WaitGroup
	var unknownErr, jobsErr error
	searches.Go(func() {
		p := driver.ListParams{State: driver.StateUncertain, SkipCompleted: true}
		o.UnknownPartial, unknownErr = search(abilities.FiltersLists || abilities.IndexesUnknown, p, o.addUnknown)
	})
	o.DeadLettersPartial, jobsErr = search(abilities.FiltersFailedJobs, driver.ListParams{FailedJobs: true}, finder.add)
	searches.Wait()
	return cmp.Or(unknownErr, jobsErr)
}

func (o *Overview) addUnknown(records []driver.Record) {
	for i := range records {
		if r := &records[i]; !isStepKey(r.Key) && statusOf(r) == Unknown {
			o.Urgent = append(o.Urgent, newRecord(r))
		}
	}
}

// countsOf returns the counts of the key's operation, which it adds to Counts if necessary.
func (o *Overview) countsOf(key driver.Key) map[Status]int {
	operation := operationOf(key)
	if o.Counts[operation] == nil {
		o.Counts[operation] = make(map[Status]int)
	}
	return o.Counts[operation]
}

func (o *Overview) add(records []driver.Record) {
	o.Scanned += len(records)
	for i := range records {
		r := &records[i]
		if isStepKey(r.Key) {
			continue
		}
		found := newRecord(r)
		o.Backlog.add(r)
		o.jobs.addIfWaiting(r, &found)
		if found.Status != Unknown { // those may be found twice, so they're counted at the end
			o.countsOf(r.Key)[found.Status]++
		}

		switch found.Status {
		case Unknown, Stuck, Unfinished, Damaged:
			o.Urgent = append(o.Urgent, found)
		case Running:
			o.Running = append(o.Running, found)
		default: // the other statuses need no operator action
		}
	}
}
