package admin

import (
	"context"

	"github.com/idem-go/idem/driver"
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

	jobs jobsByOperationAndName
}

// Overview counts the records and returns the ones that are unknown, stuck, unfinished, damaged, or
// running. It reads roughly size records, or all of them if size is [ScanAll].
func (s *Store) Overview(ctx context.Context, size int) (Overview, error) {
	l, err := driverAs[driver.Lister](s, "list")
	if err != nil {
		return Overview{}, err
	}
	o := Overview{Counts: make(map[string]map[Status]int), jobs: make(jobsByOperationAndName)}
	next, err := scanRecords(ctx, l, driver.ListParams{}, size, o.add)
	if err != nil {
		return Overview{}, err
	}
	o.Urgent, o.Running, o.Partial = sortByUrgency(o.Urgent), sortByUrgency(o.Running), next != ""
	o.Functions = o.jobs.sorted()
	return o, nil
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
		o.jobs.add(r, &found)
		operation := operationOf(r.Key)
		if o.Counts[operation] == nil {
			o.Counts[operation] = make(map[Status]int)
		}
		o.Counts[operation][found.Status]++

		switch found.Status {
		case Unknown, Stuck, Unfinished, Damaged:
			o.Urgent = append(o.Urgent, found)
		case Running:
			o.Running = append(o.Running, found)
		default: // the other statuses need no operator action
		}
	}
}
