package idemmongo

import (
	"cmp"
	"context"
	"errors"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/idem-go/idem/driver"
)

// Resolve implements [driver.Resolver].
func (s *Store) Resolve(ctx context.Context, p driver.ResolveParams) (driver.ResolveResult, error) {
	if err := cmp.Or(p.Validate(), checkSize(p.Outcome)); err != nil {
		return driver.ResolveResult{}, err
	}

	return do(ctx, s, "resolve", func(ctx context.Context, q request) (res driver.ResolveResult, err error) {
		var ended int64 // the steps of generations up to this one are removed
		err = q.change(ctx, p.Key, func(r *record) (changed bool, err error) {
			if p.Action == driver.ResolveErase {
				res, changed, err = r.erase(&p)
			} else {
				res, err = r.resolve(&p)
				changed = res.Applied
			}

			ended = 0
			if _, found := r.show(); res.Applied && r != nil && !found {
				ended = r.Fence
			}
			return changed, err
		})
		if err == nil && ended != 0 {
			err = q.eraseSteps(ctx, p.Key, ended)
		}
		if p.Action == driver.ResolveDiscard && errors.Is(err, driver.ErrCorrupt) {
			res.Applied, err = q.discard(ctx, p.Key)
		}
		return res, err
	})
}

// resolve changes the record, if there is one and the action applies to it.
func (r *record) resolve(p *driver.ResolveParams) (driver.ResolveResult, error) {
	shown, found := r.show()
	switch {
	case !found:
		return driver.ResolveResult{}, nil
	case r.Format > p.Format:
		return driver.ResolveResult{}, driver.ErrNewerFormat
	case r.Fence != p.Fence, !p.AppliesTo(shown.State), shown.LeaseLeft > 0:
		return driver.ResolveResult{State: shown.State, Fence: r.Fence, LeaseLeft: shown.LeaseLeft}, nil
	}

	if p.Action != driver.ResolveRetain {
		r.Token = nil
		if p.From == driver.StateCompleted {
			r.Fence++
		}
	}

	switch p.Action {
	case driver.ResolveCompleted:
		r.complete(&driver.CompleteParams{
			To: driver.StateCompleted, Outcome: p.Outcome, Retention: p.Retention, Tombstone: p.Tombstone, Format: p.Format,
		})
	case driver.ResolveGiveUp:
		r.complete(&driver.CompleteParams{To: driver.StateUncertain, Retention: driver.RetainForever, Format: p.Format})
	case driver.ResolveNotRun:
		r.Resolved = true
		r.release(p.Retention, true)
	case driver.ResolveRetain:
		r.Retention = max(r.Retention, toMillis(between(r.End, after(r.now, toMillis(p.Retention)))))
	case driver.ResolveForget: // a release without a retention, which only remembers the fence
		*r = record{ID: r.ID, Revision: r.Revision, Format: r.Format, Fence: r.Fence, State: driver.StateReleased, End: r.now, now: r.now}
	case driver.ResolveDiscard, driver.ResolveErase: // the first applies to no record that can be read; for the second, see erase
	}
	return driver.ResolveResult{Applied: true}, nil
}

// discard deletes the record of a key if it is corrupt.
func (q request) discard(ctx context.Context, k driver.Key) (bool, error) {
	reading, err := q.reading(ctx, q.latest, k)
	if reading == nil {
		return false, err
	}
	if _, err := decode(reading); !errors.Is(err, driver.ErrCorrupt) {
		return false, err
	}

	// The revision may be what is damaged, so the whole document is compared.
	unchanged := doc("$eq", bson.A{wholeDocument, doc("$literal", reading.Lookup(readingRecord))})
	res, err := q.records.DeleteOne(ctx, bson.D{field(fieldID, idOf(k)), field("$expr", unchanged)})
	if err != nil {
		return false, err
	}
	return res.DeletedCount == 1, nil
}
