package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/idem-go/idem/internal/format/outcome"
)

var (
	// ErrWrongKind is returned if an operator entered an HTTP response for a function's key, or a
	// function's result for an HTTP request.
	ErrWrongKind = errors.New("callers would be unable to read this outcome")

	// ErrDoubtful is returned for an outcome that's probably a mistake. [Finding.Unchecked]
	// overrides it, unless it's a [SkipsStepsError].
	ErrDoubtful = errors.New("the outcome needs an override")
)

type doubtfulError string

func (e doubtfulError) Error() string      { return string(e) }
func (doubtfulError) Is(target error) bool { return target == ErrDoubtful }

// ErrUnlike is a kind of [ErrDoubtful]. The error that wraps it may quote the keys of a map in
// another call's result, so show only ErrUnlike to someone who may not see results.
const ErrUnlike = doubtfulError("the result is unlike the recent ones, and callers may receive an error or zero values")

const (
	errEmptyResult = doubtfulError("callers would receive an empty result, such as a payment without an ID; enter the real result")
	errNoSample    = doubtfulError("no other result of this function was found to compare yours with, so a misspelled field " +
		"or a wrong type would go unnoticed; compare it with the function's result type")
)

const noResultTypeName = "struct{}"

// Check keeps an operator from entering a result that callers can't use, and returns the samples
// that it judged by. r comes from [Store.Show]. The error wraps [ErrWrongKind], [ErrDoubtful], or
// [ErrRepeatedField], or is the store's.
func (s *Store) Check(ctx context.Context, r *Record, f Finding) (Samples, error) {
	isJob := r.Function() != ""
	switch {
	case f.isResponse && (isJob || r.Input != nil): // only a wrapped function stores its input
		return Samples{}, errNotARequest
	case f.decline != nil:
		return s.checkDecline(ctx, r, "", f.decline, f.unchecked)
	case f.result == nil, f.unchecked && (isJob || isNull(f.result)):
		return Samples{}, nil
	case isJob:
		return Samples{}, Samples{encrypted: r.isEncrypted}.checkPlaintext(f.result)
	}

	samples, err := s.SampleResults(ctx, r)
	if !f.isResponse {
		if err := checkNoCaseTwins(f.result, samples.all()); err != nil {
			return samples, err
		}
	}
	switch {
	case f.unchecked && (f.isResponse || samples.IsRequest(r)):
		return samples.withResponseWaived(r, f.result)
	case f.unchecked:
		return samples.withTypesOf(f.result, false), nil
	case err != nil:
	case samples.IsRequest(r):
		samples.compared, err = samples.checkIsResponse(f.result)
	case f.isResponse && (len(samples.results) > 0 || !r.hasScopes()):
		err = errNotARequest
	case f.isResponse:
		err = doubtfulError("neither the key's scope nor any other record shows that it belongs to an HTTP request, " +
			"and a function can't read a response")
	case samples.encrypted && !isNull(f.result): // none of its results can be read, so this says more than errNoSample
	default:
		samples.typed, err = samples.checkShape(f.result, false)
	}
	if err != nil {
		return samples, err
	}
	return samples, samples.checkPlaintext(f.result)
}

var errNotARequest = fmt.Errorf("%w because the key doesn't belong to an HTTP request; enter the function's result", ErrWrongKind)

// IsRequest reports whether r appears to belong to an HTTP request, judging by the samples, or else
// by its scope's name.
func (s Samples) IsRequest(r *Record) bool {
	return r.hasScopes() && s.hasType(httpResponseTypeName) || len(s.results) == 0 && r.IsRoute()
}

// IsRequest is like [Samples.IsRequest], but also takes the samples.
func (s *Store) IsRequest(ctx context.Context, r *Record) bool {
	samples, _ := s.SampleResults(ctx, r) // without samples, the scope's name decides
	return samples.IsRequest(r)
}

func (s Samples) checkIsResponse(result []byte) (recent *Outcome, _ error) {
	var res response
	const advice = "enter the response's status, headers, and body"
	if outcome.DecodeFromOperator(result, &res) != nil { // omit the error, which would name this package's types
		return nil, fmt.Errorf("%w because the key belongs to an HTTP request; %s", ErrWrongKind, advice)
	}
	if err := res.check(); err != nil {
		return nil, fmt.Errorf("%w because the key belongs to an HTTP request (%w); %s", ErrWrongKind, err, advice)
	}
	return s.checkResponse(&res)
}

// withResponseWaived is for a response with an override.
func (s Samples) withResponseWaived(r *Record, result []byte) (_ Samples, err error) {
	s.compared, err = s.checkIsResponse(result)
	switch {
	case errors.Is(err, ErrRepeatedField):
		return s, err
	case errors.Is(err, ErrDoubtful) && s.IsRequest(r):
		s.waived = err
	}
	return s, nil
}

// withTypesOf is for a result with an override, which still takes whatever types the samples show.
func (s Samples) withTypesOf(result []byte, isStep bool) Samples {
	var err error
	if s.typed, err = s.checkShape(result, isStep); errors.Is(err, ErrUnlike) || errors.Is(err, errEmptyResult) {
		s.waived = err
	}
	return s
}

// checkShape accepts a result that resembles any of the samples, because unscoped calls of several
// functions share a scope. It returns that result for [outcome.TypedFromOperator], or nil if its JSON
// is enough. Along with an error, that result has the types of the closest sample.
func (s Samples) checkShape(result []byte, isStep bool) (typed []byte, _ error) {
	hasResults := slices.ContainsFunc(s.results, func(o sample) bool { return o.Type != noResultTypeName })
	switch {
	case isNull(result) && s.hasType(noResultTypeName), len(s.results) > 0 && !hasResults:
		return nil, nil
	case s.hasType(rpcResponseTypeName) && outcome.IsEmptyJSON(result):
		return nil, doubtfulError("callers would receive an error or an empty message; enter the response as protojson would, " +
			"which is {} only for an empty one")
	case s.hasType(mcpResultTypeName) && outcome.IsEmptyJSON(result) && !isNull(result): // a tool may have no output
		return nil, errEmptyResult
	case s.hasType(rpcResponseTypeName), s.hasType(mcpResultTypeName):
		return nil, nil
	}

	var closest []error
	for _, o := range s.results {
		if !o.isComparable() || o.Type == noResultTypeName {
			continue
		}
		switch converted, differences := o.match(result, isStep); {
		case differences == nil && isEmptyResult(result):
			return converted, errEmptyResult
		case differences == nil:
			return converted, checkFilled(result, s.all(), o.Type)
		case closest == nil, converted != nil && (typed == nil || len(differences) < len(closest)):
			typed, closest = converted, differences
		}
	}
	switch {
	case closest != nil:
		return typed, fmt.Errorf("%w, because %w", ErrUnlike, closest[0])
	case !isNull(result) && isEmptyResult(result):
		return nil, errEmptyResult
	}
	return nil, errNoSample
}

func (s Samples) checkPlaintext(result []byte) error {
	if !s.encrypted || isNull(result) {
		return nil
	}
	return doubtfulError("this operation encrypts its records, but the result would be stored unencrypted and kept forever; " +
		"to encrypt it, call Operation.Resolve from your code")
}

func isNull(result []byte) bool { return string(result) == "null" }
