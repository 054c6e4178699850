package former

import (
	"bytes"
	"context"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
)

// Read returns the record that a wrapped function's call would use, or a zero one. It changes nothing.
// If a former key's record may belong to another caller, it returns an error rather than no record.
func (r *Request) Read(ctx context.Context) (driver.Record, error) {
	own, err := r.inspect(ctx, r.Present)
	switch {
	case err != nil:
		return driver.Record{}, err
	case bytes.Equal(own.Record.Outcome, movedMarkerOutcome), isMergedKeyMarker(own.Record.Outcome, own.Record.Owner):
		return driver.Record{}, &engine.Problem{Reason: engine.InProgress, Detail: movedKeyText}
	case own.Found:
		own.Record.Key = r.Present
		return own.Record, nil
	}

	if r.mayHaveFirstFormatRecords(ctx) {
		if record, found, err := r.findFirstFormatRecord(ctx, r.firstFormatAddresses(r.address())); err != nil || found {
			return record, err
		}
	}
	var places []keyLocation
	for _, f := range r.Options.Keys {
		former, err := r.locateFormerKey(f)
		if err != nil {
			return driver.Record{}, err
		}
		places = append(places, former)
	}
	if merged, differs := r.mergedScopesAddress(); differs {
		places = append(places, keyLocation{key: storedKey(r.Op, merged), isolation: sharedByMergedScopes})
	}
	for _, former := range places {
		switch seen, err := r.inspect(ctx, former.key); {
		case err != nil:
			return driver.Record{}, err
		case !wasUsed(&seen):
		case former.isolation != isolatedByCaller:
			return driver.Record{}, &engine.Problem{Reason: engine.OutcomeUnknown, Detail: "only a call can tell whose request is under the former key"}
		default:
			seen.Record.Key = former.key
			return seen.Record, nil
		}
	}
	return driver.Record{}, nil
}
