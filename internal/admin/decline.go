package admin

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
)

// Decline is a failure whose error the program registered with idem.Replayable or
// idem.ReplayableSentinel. Create one with [NewDecline].
type Decline struct {
	name, text string
	fields     []byte // nil for a sentinel
}

// NewDecline returns a decline with the message text, for the error that was registered under name.
// fields is that error's value as JSON, or empty for a sentinel.
func NewDecline(name, text string, fields []byte) (Decline, error) {
	if identity.Blank(name) {
		return Decline{}, errors.New("the error's name is blank; enter the name that your program passes to idem.Replayable or idem.ReplayableSentinel")
	}
	if len(fields) == 0 {
		return Decline{name: name, text: text}, nil
	}

	value, err := parseEntered(fields, "the error")
	if err == nil && isNull(value) {
		err = errors.New("the error must not be null; enter its fields, or leave them out for a sentinel")
	}
	return Decline{name: name, text: text, fields: value}, err
}

// OfCall declares that the function failed with d.
func (d Decline) OfCall() Finding {
	return Finding{description: "failed", action: driver.ResolveCompleted, outcome: d.stored(), isFailure: true, decline: &d}
}

// OfStep declares that the named step failed with d.
func (d Decline) OfStep(name string) StepFinding {
	return StepFinding{name: name, outcome: d.stored(), decline: &d}
}

func (d Decline) stored() []byte { return outcome.DeclineFromOperator(d.name, d.text, d.fields) }

// ErrNeedsFields is a kind of [ErrDoubtful], for a decline that lacks the fields of its error's type.
const ErrNeedsFields = doubtfulError("this error has fields in other calls, so your program couldn't read it without them; enter its fields")

const unseenErrorWarningFormat = "No other failure with the error %q was found, so compare its name and fields with your code. " +
	"If your program can't read them, it won't get past this outcome until you replace it."

// checkDecline compares d with the failures that the program stored under the same name. step is ""
// for a whole call.
//
// Declines are rare, so one without a sample needs no override. The program checks it in any case.
func (s *Store) checkDecline(ctx context.Context, r *Record, step string, d *Decline, unchecked bool) (Samples, error) {
	samples, err := s.sampleDeclines(ctx, r, step, d.name)
	if err != nil && !unchecked {
		return samples, err
	}
	if len(samples.results) == 0 {
		samples.warnings = []string{fmt.Sprintf(unseenErrorWarningFormat, d.name)}
	}
	if err := checkNoCaseTwins(d.fields, samples.all()); err != nil {
		return samples, err
	}

	err = samples.compareDecline(d)
	switch {
	case unchecked:
		samples.waived = err
		return samples, nil
	case err == nil && samples.encrypted && d.fields != nil:
		err = doubtfulError("this operation encrypts its records, but the error's fields would be stored unencrypted; " +
			"to encrypt them, call Operation.Resolve from your code")
	}
	return samples, err
}

func (s Samples) compareDecline(d *Decline) error {
	if len(s.results) == 0 {
		return nil
	}
	switch isSentinel := s.results[0].isSentinel; {
	case isSentinel && d.fields != nil:
		return doubtfulError("this error is a sentinel in other calls, so your program couldn't read it with fields; leave them out")
	case !isSentinel && d.fields == nil && string(s.results[0].Result) != "{}":
		return ErrNeedsFields
	case d.fields == nil:
		return nil
	}

	var first error
	for _, o := range s.results {
		if !o.isComparable() {
			continue
		}
		_, differences := o.match(d.fields, true)
		if differences == nil {
			return nil
		}
		first = cmp.Or(first, differences[0])
	}
	if first == nil {
		return nil
	}
	return fmt.Errorf("%w, because %w", ErrUnlike, first)
}

// sampleDeclines searches the call's function before the step, because a step's failure is stored only
// if the function continues after it.
func (s *Store) sampleDeclines(ctx context.Context, r *Record, step, name string) (Samples, error) {
	found := sampler{errorName: name}
	err := s.sampleCalls(ctx, r, &found)
	if err == nil && len(found.records) == 0 && step != "" {
		err = s.sampleSteps(ctx, r, step, &found)
	}

	slices.SortFunc(found.records, mostRecentFirst)
	samples := Samples{encrypted: found.encrypted}
	for _, other := range found.records {
		if o, parseErr := parseOutcome(other.Outcome); parseErr == nil {
			samples.results = append(samples.results, sampleOfError(&o, name))
		}
	}
	return samples, err
}

// sampleOfError has a result only if the error is stored as an object. Anything else may come from the
// error's own MarshalBinary.
func sampleOfError(o *envelope.Outcome, name string) sample {
	data, _ := outcome.ErrorData(o, name)
	shown := &Outcome{Type: name, Codec: o.Codec}
	shown.decode(data)
	if !bytes.HasPrefix(shown.Result, []byte("{")) {
		shown.Result = nil
	}
	return sample{Outcome: shown, types: typesInPayload(o.Codec, data), isSentinel: len(data) == 0}
}
