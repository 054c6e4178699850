package admin

import (
	"context"
	"sync"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/traits"
)

// Overview holds the records that an operator should look at first.
type Overview struct {
	Gaps // all false unless Partial is true

	Counts    map[string]map[Status]int // the records that were found, by operation, except for dead letters
	Urgent    []Record                  // unknown first, then stuck and damaged; oldest first within each group
	Running   []Record                  // oldest first
	Pending   []*PendingFunction        // the resumable functions with unfinished calls, sorted by name
	Waits     []*PendingFunction        // likewise for the calls and jobs that wait for a provider
	Asking    []*PendingFunction        // likewise for the unknown outcomes that may still settle themselves
	Backlog   Backlog
	Functions []*Function // the job handlers with waiting jobs or dead letters, sorted by name
	Scanned   int         // how many records were read, apart from those that the server searched for
	Partial   bool        // the store has more records than were read

	Unknown     int            // the unknown outcomes in Urgent
	DeadLetters map[string]int // by operation; Counts has an entry for each of those operations

	jobs    jobsByOperationAndName
	pending pendingByOperationAndName
	waits   pendingByOperationAndName
	counted map[driver.Key]Status // the records that may be found twice, or turn out to be dead letters
}

// Overview counts the records and returns the ones that are unknown, stuck, damaged, or
// running. It reads roughly size records, or all of them if size is [ScanAll]. Beyond those, it has
// the server search for the records without an outcome and for dead letters, as far as the server can.
func (s *Store) Overview(ctx context.Context, size int) (Overview, error) {
	o := Overview{
		Counts: map[string]map[Status]int{}, DeadLetters: map[string]int{},
		jobs: jobsByOperationAndName{}, pending: pendingByOperationAndName{}, waits: pendingByOperationAndName{},
		counted: map[driver.Key]Status{},
	}
	finder := newDeadLetterFinder("", "")
	if err := s.readOverview(ctx, size, &o, finder); err != nil {
		return Overview{}, err
	}
	deadLetters, err := s.deadLettersIn(ctx, finder)
	if err != nil {
		return Overview{}, err
	}

	for i := range deadLetters {
		o.addDeadLetter(&deadLetters[i])
	}
	o.Urgent, o.Running = sortByUrgency(o.Urgent), sortByUrgency(o.Running)
	s.describeListed(ctx, o.Urgent)
	o.Functions, o.Pending, o.Waits, o.Asking = o.jobs.sorted(), o.pending.sorted(), o.waits.sorted(), askingByFunction(o.Urgent)
	return o, nil
}

// overviewPageSize divides the rest of [DefaultScan] after the first page into four.
const overviewPageSize = (DefaultScan - scanPageSize) / 4

// readOverview adds the store's records to o and finder. Once it's clear that they don't fit on one
// page, it starts the server's searches, which then run while it reads the other pages.
func (s *Store) readOverview(ctx context.Context, size int, o *Overview, finder *deadLetterFinder) error {
	var mu sync.Mutex
	add := oneAtATime(&mu, func(records []driver.Record) {
		o.addScanned(records)
		finder.add(records)
	})
	p := driver.ListParams{SkipSteps: true}
	next, err := scanRecords(ctx, s.driver.Lister, p, min(size, scanPageSize), add)
	if err != nil || next == "" {
		return err
	}

	searchCtx, stopSearching := context.WithCancel(ctx)
	defer stopSearching()
	var searching sync.WaitGroup
	var gaps Gaps
	var searchErr error
	searching.Go(func() {
		gaps, searchErr = s.searchRest(searchCtx, "", oneAtATime(&mu, o.addOpen), oneAtATime(&mu, finder.add))
	})
	if size > scanPageSize {
		p.After = next
		if traits.Of(s.driver).FiltersLists { // such a server's pages cost little more than their round trips
			p.Limit = min(size-scanPageSize, overviewPageSize)
		}
		next, err = scanRecords(ctx, s.driver.Lister, p, size-scanPageSize, add)
	}
	if err != nil || next == "" {
		stopSearching()
		searching.Wait()
		return err
	}

	searching.Wait()
	o.Partial, o.Gaps = true, gaps
	return searchErr
}

// countsOf returns the counts of the key's operation, which it adds to Counts if necessary.
func (o *Overview) countsOf(key driver.Key) map[Status]int {
	operation := operationOf(key)
	if o.Counts[operation] == nil {
		o.Counts[operation] = make(map[Status]int)
	}
	return o.Counts[operation]
}

func (o *Overview) addScanned(records []driver.Record) {
	for i := range records {
		if r := &records[i]; !isHidden(r.Key) {
			o.Scanned++
			o.add(r)
		}
	}
}

func (o *Overview) addOpen(records []driver.Record) {
	for i := range records {
		if r := &records[i]; !isHidden(r.Key) && !statusOf(r).Ended() {
			o.add(r)
		}
	}
}

func (o *Overview) add(r *driver.Record) {
	if _, isCounted := o.counted[r.Key]; isCounted {
		return
	}
	status := statusOf(r)
	o.countsOf(r.Key)[status]++
	if !status.Ended() || status != Succeeded && isJobKey(r.Key) {
		o.counted[r.Key] = status
	}
	if status.Ended() {
		return
	}

	found := newRecord(r)
	found.raw = *r // for SampleErrors
	o.Backlog.add(r)
	o.jobs.addIfWaiting(r, &found)
	switch status {
	case Unknown:
		o.Unknown++
		o.Urgent = append(o.Urgent, found)
	case Unfinished:
		o.pending.addForSample(&found)
	case Waiting:
		if found.Wait != nil {
			o.waits.addForSample(&found)
		}
	case Stuck, Damaged:
		o.Urgent = append(o.Urgent, found)
	case Running:
		o.Running = append(o.Running, found)
	default: // the other statuses need no operator action
	}
}

func (o *Overview) addDeadLetter(job *listedDeadLetter) {
	counts := o.countsOf(job.Key)
	if status, isCounted := o.counted[job.Key]; isCounted {
		counts[status]--
	}
	o.DeadLetters[operationOf(job.Key)]++

	job.hasInput = job.hasInput || o.DeadLettersPartial // the input may be among the records that weren't read
	o.jobs.addDeadLetter(job)
}
