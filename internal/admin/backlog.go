package admin

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/idem-go/idem/driver"
)

// Backlog summarizes the idem.Later jobs that have no outcome yet, whether they're waiting or
// running. It leaves out those that wait for a provider.
type Backlog struct {
	Calls int
	Since time.Time // when the oldest job was stored
}

// add counts the record if it is a job without an outcome, and reports whether it is the oldest job
// so far.
func (b *Backlog) add(r *driver.Record) (oldest bool) {
	if !r.Unfinished && r.State != driver.StateClaimed || !isJobKey(r.Key) || waitsForProvider(r) {
		return false
	}
	stored := time.UnixMicro(r.Generation)
	oldest = b.Calls == 0 || stored.Before(b.Since)
	if oldest {
		b.Since = stored
	}
	b.Calls++
	return oldest
}

// Function summarizes one idem.Later function's jobs that haven't succeeded.
type Function struct {
	Backlog

	Operation, Name string
	Oldest          driver.Key // the oldest job in Backlog
	DeadLetters     int
	Skipped         int           // the dead letters that a bulk retry would leave alone
	FirstExpiry     time.Duration // until the first of the dead letters expires, or [driver.RetainForever]
}

// jobsByOperationAndName holds a [Function] for each operation and name.
type jobsByOperationAndName map[[2]string]*Function

func (all jobsByOperationAndName) of(job Name) *Function {
	id := [2]string{job.Operation, job.Function()}
	if all[id] == nil {
		all[id] = &Function{Operation: job.Operation, Name: job.Function(), FirstExpiry: driver.RetainForever}
	}
	return all[id]
}

func (all jobsByOperationAndName) addIfWaiting(r *driver.Record, found *Record) {
	if found.Function() == "" || found.Status != Waiting && found.Status != Running || waitsForProvider(r) {
		return
	}
	if f := all.of(found.Name); f.add(r) {
		f.Oldest = r.Key
	}
}

func (all jobsByOperationAndName) addDeadLetter(job *listedDeadLetter) {
	f := all.of(NameOf(job.Key))
	f.DeadLetters++
	if job.whySkipped() != "" {
		f.Skipped++
	}
	f.FirstExpiry = min(f.FirstExpiry, job.LifeLeft)
}

// DeadLettersExpire reports whether any of the dead letters will be lost unless someone retries it.
func (f *Function) DeadLettersExpire() bool { return f.FirstExpiry != driver.RetainForever }

func (all jobsByOperationAndName) sorted() []*Function {
	return slices.SortedFunc(maps.Values(all), func(a, b *Function) int {
		return cmp.Or(cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Name, b.Name))
	})
}
