package idemmove

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"

	"github.com/idem-go/idem/driver"
)

const (
	maxBatchEntries = 2000
	maxBatchBytes   = 1 << 20
	maxWrites       = 3 // at a time
)

// writer imports entries in batches, while its caller keeps reading.
type writer struct {
	move *move
	to   *side

	batch driver.ImportParams
	ids   map[string]bool // an export may repeat an entry, but an import must not
	size  int

	slots   chan struct{}
	writes  sync.WaitGroup
	failure atomic.Pointer[error]
}

func (m *move) newWriter(to *side) *writer {
	return &writer{move: m, to: to, batch: driver.ImportParams{LikelyNew: true}, ids: map[string]bool{}, slots: make(chan struct{}, maxWrites)}
}

// add returns the error of an earlier batch, if there is one. isNew means that the store seems to lack the key.
func (w *writer) add(ctx context.Context, id string, e *driver.Entry, isNew bool) error {
	if !w.ids[id] {
		w.ids[id] = true
		w.batch.Entries, w.batch.LikelyNew = append(w.batch.Entries, *e), w.batch.LikelyNew && isNew
		w.size += len(e.Payload)
	}
	if len(w.ids) >= maxBatchEntries || w.size >= maxBatchBytes {
		w.send(ctx)
	}
	return w.err()
}

func (w *writer) send(ctx context.Context) {
	batch := w.batch
	w.batch, w.size = driver.ImportParams{Entries: make([]driver.Entry, 0, len(batch.Entries)), LikelyNew: true}, 0
	clear(w.ids)
	w.slots <- struct{}{}
	w.writes.Go(func() {
		defer func() { <-w.slots }()
		if w.err() != nil {
			return
		}
		if err := w.move.write(ctx, w.to, batch); err != nil {
			w.failure.CompareAndSwap(nil, &err)
		}
	})
}

// close writes the last batch unless the caller failed, waits for all of them, and returns the first error.
func (w *writer) close(ctx context.Context, failure error) error {
	if failure == nil && len(w.batch.Entries) > 0 {
		w.send(ctx)
	}
	w.writes.Wait()
	return cmp.Or(failure, w.err())
}

func (w *writer) err() error {
	if err := w.failure.Load(); err != nil {
		return *err
	}
	return nil
}
