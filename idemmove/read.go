package idemmove

import (
	"context"
	"strconv"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/identity"
)

// progressInterval is after how many entries a read reports its progress, and renews the locks if that's due.
const progressInterval = 1000

// item is an entry that a read found. It's valid until the read's callback returns.
type item struct {
	stored  driver.Entry // as its store has it
	entry   driver.Entry // as another store should
	id      string
	summary summary
}

// idOf identifies an entry, since a commit mark has the key of its call.
func idOf(e *driver.Entry) string {
	if e.CommitMark {
		return identity.JoinParts(e.Key.Scope, e.Key.ID, strconv.FormatInt(e.Generation, 10))
	}
	return identity.JoinParts(e.Key.Scope, e.Key.ID)
}

// entryWithID returns an entry that has only a key.
func entryWithID(id string) *driver.Entry {
	parts, _ := identity.SplitParts(id)
	return &driver.Entry{Key: driver.Key{Scope: parts[0], ID: parts[1]}, CommitMark: len(parts) > 2}
}

// reading is one pass over a store.
type reading struct {
	side  *side
	since time.Time // see [driver.ExportParams.Since]
	stage string    // for [Progress]; if it's empty, the pass reports none

	// withSealed includes the sealed calls that expired, because a store that's opened would refuse their keys.
	withSealed bool
}

// read calls f at least once for each entry that hadn't expired when the move started.
func (m *move) read(ctx context.Context, r reading, f func(*item) error) error {
	var it item
	var stopped error
	progress := Progress{Stage: r.stage}
	p := driver.ExportParams{KeySpace: m.keySpace, Since: r.since}
	report := func() {}
	if m.Progress != nil && r.stage != "" {
		report = func() { m.Progress(progress) }
		p.Expect = func(entries int) { progress.Total = entries }
	}
	report()

	p.Yield = func(e driver.Entry) error {
		if progress.Done++; progress.Done%progressInterval == 0 {
			report()
			if _, stopped = r.side.hold(ctx); stopped != nil {
				return stopped
			}
		}
		it.stored, it.entry, it.id = e, e, idOf(&e)
		if r.side == m.from {
			it.entry.Format = unsealed(e.Format)
		}
		it.summary = m.summarize(&it.entry)
		if it.summary.changesAt > millis.TimeOf(m.start) || r.withSealed && isSealed(e.Format) {
			stopped = f(&it)
		}
		return stopped
	}
	if err := r.side.Export(ctx, p); err != nil && stopped == nil {
		return r.side.readError(err)
	}
	return stopped
}
