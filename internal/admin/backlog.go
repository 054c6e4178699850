package admin

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/idem-go/idem/driver"
)

// Backlog summarizes the idem.Later jobs that have no outcome yet, whether they're waiting or
// running.
type Backlog struct {
	Calls int
	Since time.Time // when the oldest job was stored
}

// add counts the record if it is a job without an outcome, and reports whether it is the oldest job
// so far.
func (b *Backlog) add(r *driver.Record) (oldest bool) {
	if !r.Unfinished && r.State != driver.StateClaimed || !isJobKey(r.Key) {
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
	DeadLetters     int        // excludes any whose failure is encrypted
}

// jobsByOperationAndName holds a [Function] for each operation and name.
type jobsByOperationAndName map[[2]string]*Function

func (all jobsByOperationAndName) add(r *driver.Record, found *Record) {
	name := found.Function()
	if name == "" || found.Status != Waiting && found.Status != Running && !found.isListedAsDeadLetter() {
		return
	}
	id := [2]string{found.Operation, name}
	if all[id] == nil {
		all[id] = &Function{Operation: found.Operation, Name: name}
	}

	f := all[id]
	if found.isListedAsDeadLetter() {
		f.DeadLetters++
	} else if f.add(r) {
		f.Oldest = r.Key
	}
}

// isListedAsDeadLetter reports whether the record is a job that ended without success, and that
// won't run unless someone acts. That includes one whose outcome was corrected to "not run," which
// has no input for Resume.
func (r Record) isListedAsDeadLetter() bool {
	return r.Function() != "" && (r.Status == Failed || r.Status == Released && r.Attempt > 0)
}

func (all jobsByOperationAndName) sorted() []*Function {
	return slices.SortedFunc(maps.Values(all), func(a, b *Function) int {
		return cmp.Or(cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Name, b.Name))
	})
}
