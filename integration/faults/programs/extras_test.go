package programs

import (
	"bytes"
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/codec/aead"
)

// extra is a further option that an operation may have.
type extra string

// The extras that the program has to know about when it makes a call.
const (
	scoped           extra = "scope"
	moves            extra = "process 1 has a new key"
	comparesBytes    extra = "fingerprints of bytes"
	formerPrints     extra = "former fingerprints"
	adapts           extra = "outcome adapter"
	releases         extra = "PolicyRelease"
	failsOpen        extra = "fail open"
	failureRetention extra = "failure retention"
	namedVariable    extra = "named variable"
	namedType        extra = "named type"
)

// declinedError is a failure that an operation can name by its type.
type declinedError struct{ Reason string }

func (e *declinedError) Error() string { return e.Reason }

var secret = bytes.Repeat([]byte{7}, 32)

// extras returns the extras that an operation with the guarantee g accepts, with their options.
func extras(g idem.Guarantee, alias string) map[extra]idem.OperationOption {
	ring, err := aead.New(aead.Key{ID: "1", Secret: secret})
	if err != nil {
		panic(err)
	}
	all := map[extra]idem.OperationOption{
		scoped: nil, moves: nil, comparesBytes: nil, formerPrints: nil, adapts: nil,

		"JSON":               idem.WithCodec(codec.JSON()),
		"encrypted":          idem.WithTransforms(ring),
		"key space":          idem.WithKeySpace("space of " + alias),
		"no room for result": idem.WithMaxResultSize(1),
		"tombstone":          idem.WithTombstone(time.Hour),
		"no error texts":     idem.WithoutErrorText(),
		"type name":          idem.WithTypeName[string]("run"),
		"unchecked type":     idem.WithUncheckedType[string](),
		"fingerprint key":    idem.WithFingerprintKey(secret),
		"owner":              idem.WithOwner(func(context.Context) string { return alias }),
		"observer":           idem.WithObserver(idem.Observer{End: func(context.Context, idem.Info, error, time.Duration) {}}),
		"classifier":         idem.WithClassifier(classifyDeclines),

		namedVariable:    idem.ReplayableSentinel("declined", errDeclined),
		namedType:        idem.Replayable[*declinedError]("declined type"),
		failureRetention: idem.WithFailureRetention(time.Hour),
	}
	if g == idem.ExactlyOnce {
		return all
	}

	all["without cancel"] = idem.WithoutCancel()
	all["maximum lease"] = idem.WithMaxLease(time.Minute)
	all["reconciles later"] = idem.WithReconcileAfter(soon)
	if g == idem.AtLeastOnce {
		all[releases] = idem.WithFailurePolicy(idem.PolicyRelease)
		all[failsOpen] = idem.WithFailOpen()
	}
	return all
}

func classifyDeclines(err error) idem.FailureKind {
	if errors.Is(err, errDeclined) {
		return idem.KindDomain
	}
	return idem.KindUnknown
}

// requiredOptions returns what every operation of a program needs. The programs share keys between
// scopes on purpose, and their reconcilers need no delay.
func requiredOptions(g idem.Guarantee) []idem.OperationOption {
	opts := []idem.OperationOption{idem.WithUniqueKeys()}
	if g != idem.ExactlyOnce {
		opts = append(opts, idem.WithReconcileAfter(0))
	}
	return opts
}

// newKey is what the keys of an operation that moves begin with in process 1.
const newKey = "new "

var formerKey = idem.WithFormerKey(func(key string, scopes []string) (string, []string) {
	return strings.TrimPrefix(key, newKey), scopes
})

// keyIn returns the key that a process uses for the subject.
func (o operation) keyIn(p *process, s subject) string {
	if o.has(moves) && p.number == 1 {
		return newKey + s.key
	}
	return s.key
}

// keyOptions returns the options that select the records of the operation.
func (o operation) keyOptions() (opts []idem.KeyOption) {
	if o.has(scoped) {
		opts = append(opts, idem.WithScope("tenant"))
	}
	if o.has(adapts) {
		opts = append(opts, idem.WithOutcomeAdapter(func(any, error) (any, error) { return nil, nil })) //nolint:nilnil // it leaves outcomes as they are
	}
	return opts
}

// callOptions returns the options of a call for a request. inScope reports whether a call around it
// has the scope.
func (o operation) callOptions(request int, inScope bool) (opts []idem.ExecuteOption) {
	if o.has(scoped) && inScope {
		opts = append(opts, idem.WithOuterScope())
	} else {
		for _, option := range o.keyOptions() {
			opts = append(opts, option)
		}
	}

	switch {
	case request == 0:
		return opts
	case o.has(comparesBytes):
		opts = append(opts, idem.WithFingerprintBytes([]byte(strconv.Itoa(request))))
	default:
		opts = append(opts, idem.WithFingerprint(request))
	}
	if o.has(formerPrints) {
		opts = append(opts, idem.WithFormerFingerprint(func() idem.ExecuteOption { return idem.WithFingerprint(-request) }))
	}
	return opts
}
