package transportkit

import (
	"context"
	"time"

	"github.com/idem-go/idem/driver"
	api "github.com/idem-go/idem/internal/api"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
	"github.com/idem-go/idem/internal/former"
	"github.com/idem-go/idem/internal/settle"
)

// Address identifies a record within an operation.
type Address struct {
	Key         string
	Scopes      []string                 // outermost first
	FirstFormat former.FirstFormatOption // may be nil
}

func (a Address) keyOptions() (opts []api.KeyOption) {
	for _, scope := range a.Scopes {
		opts = append(opts, api.Scope(scope))
	}
	if firstFormat, ok := a.FirstFormat.(api.KeyOption); ok {
		opts = append(opts, firstFormat)
	}
	return opts
}

// Peek returns the record that a duplicate would find in the store. It returns false if the read
// fails, or if a call in this process would answer that duplicate instead. Unlike Inspect, it
// ignores former keys.
func Peek(ctx context.Context, op *core.Operation, a Address) (driver.Record, bool) {
	key, err := settle.StoredKey(op, a.Key, a.keyOptions()...)
	// Even if the outcome is already stored, this process refuses duplicates until the store's
	// confirmation arrives, which can be late.
	if err != nil || op.Engine.IsInFlight(key) {
		return driver.Record{}, false
	}
	res, err := op.Engine.Inspect(ctx, key)
	return res.Record, err == nil && res.Found
}

// Inspection is what the store knows about a key.
type Inspection struct {
	State     driver.State // zero if the key has no record
	LeaseLeft time.Duration

	ResultOmitted bool // duplicates receive idem.ErrResultOmitted
	ResultDecoded bool // false for a failure, and for a result that's unreadable or that an operator entered
}

// Inspect reads a key's record, and decodes any result into the value that result points to. An
// unreadable outcome isn't an error, because another version of the program may be able to replay it.
func Inspect(ctx context.Context, op *core.Operation, a Address, result any) (Inspection, error) {
	record, found, err := settle.FindRecord(ctx, op, a.Key, a.keyOptions()...)
	if err != nil || !found {
		return Inspection{}, err
	}

	seen := Inspection{State: record.State, LeaseLeft: record.LeaseLeft}
	if record.Matches(driver.StateUncertain) {
		seen.State = driver.StateUncertain
	}
	o, isReadable := open(op, record.Key, record.Outcome)
	if record.State != driver.StateCompleted || !isReadable {
		return seen, nil
	}
	seen.ResultOmitted = o.Kind == envelope.Omitted
	if reader, ok := op.Defaults.Codecs.Named(o.Codec); ok && o.Kind == envelope.Value && !outcome.IsFromOperator(&o) {
		seen.ResultDecoded = outcome.Guard(func() error {
			_, err := outcome.Decode(reader, o.Payload, result)
			return err
		}) == nil
	}
	return seen, nil
}

func open(op *core.Operation, key driver.Key, stored []byte) (o envelope.Outcome, ok bool) {
	plain, err := op.Format.Open(key, stored)
	if err != nil {
		return o, false
	}
	o, err = envelope.Parse(plain)
	return o, err == nil
}
