package idem

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/firstformat"
	"github.com/idem-go/idem/internal/identity"
	"github.com/idem-go/idem/internal/outcome"
	"github.com/idem-go/idem/internal/outcome/envelope"
)

// settings holds the options that an operation sets as defaults, and that a call can override.
type settings struct {
	engine.Settings

	classifier ClassifierFunc
	codec      codec.Codec
	ownCodec   bool          // no call has changed the codec, so Operation.types is valid for it
	readers    []codec.Codec // further codecs that can decode stored results
	observer   Observer
	reconcile  ReconcileFunc
	owner      func(context.Context) string

	named bool // the first scope of each call names a function or a handler

	strict           bool // see Strict
	strictResults    bool // see WithStrictResults
	keepsDeadLetters bool // see WithDeadLetterInput
	uniqueKeys       bool // see WithUniqueKeys
	delayChosen      bool // WithReconcileAfter was given, possibly with 0

	formerKeys  []formerKeyFunc // see WithFormerKey
	saved       *savedValues    // see WithResumeValues; nil: none
	firstFormat *bool           // see WithFirstFormat; nil: ask the store
}

// The defaults of the options.
const (
	DefaultLeaseTTL      = 30 * time.Second
	DefaultMaxLease      = time.Hour
	DefaultRetention     = 24 * time.Hour
	DefaultWait          = time.Duration(0)
	DefaultFailurePolicy = PolicyCache
	DefaultMaxResultSize = 1 << 20 // bytes

	// RetainForever is the retention of an outcome that never expires.
	RetainForever = driver.RetainForever
)

// request holds the options that identify a call, such as its scope and fingerprint.
type request struct {
	scope       string // the stored form of the nested scopes, before it is shortened; empty: none
	fingerprint []byte
	former      formerFingerprints
	orphaned    bool     // the call has WithOuterScope, but there is no scope to inherit
	inherited   span     // the scopes that WithOuterScope has added
	ignored     []string // see [identity.Fingerprints]
	fence       int64
	state       driver.State // set by IfUnchanged
	adapter     OutcomeAdapter
	firstFormat firstformat.Option
}

// add adds the option o to the request. It ignores options that do not set a field of the request.
func (r *request) add(o any, op *Operation) (err error) {
	switch o := o.(type) {
	case scopeOption:
		if o == "" {
			return errors.New("WithScope: the scope is empty: leave the option out")
		}
		r.scope = identity.AppendPart(cmp.Or(r.scope, op.nestedScope), string(o))
	case fenceOption:
		if o <= 0 {
			return fmt.Errorf("IfFence(%d): a fence is above 0: take it from the result of Inspect", o)
		}
		r.fence = int64(o)
	case firstformat.Option:
		r.firstFormat = o
	case unchangedOption:
		if o.fence <= 0 || o.state == 0 {
			return errors.New("IfUnchanged: the record is empty: pass one that Inspect has found")
		}
		r.fence = o.fence
		r.state = o.state
	case adapterOption:
		r.adapter = OutcomeAdapter(o)
		err = errIfNil("WithOutcomeAdapter", o == nil)
	case fingerprintOption:
		var found identity.Fingerprints
		found, err = o(op.fingerprintKey)
		r.fingerprint, r.former.ofLibrary = found.Current, found.Former
		r.ignored = found.Ignored
	case formerFingerprintOption:
		r.former.ofProgram = append(r.former.ofProgram, o)
		err = errIfNil("WithFormerFingerprint", o == nil)
	}
	return err
}

// findOperation sets the operation of the call: the one passed to [On], or one from the registry
// in ctx.
func (c *call) findOperation(ctx context.Context, opts []ExecuteOption) (err error) {
	var alias Alias
	for _, o := range opts {
		switch o := o.(type) {
		case onOption:
			if !o.op.built() || c.op != nil {
				return c.fail(ErrConfig, errors.New("On takes one operation, which must be made by NewOperation and not nil"))
			}
			c.op = o.op
		case Alias:
			if o == "" || alias != "" {
				return c.fail(ErrConfig, errors.New("pass one alias, which is not empty"))
			}
			alias = o
		}
	}
	if c.op != nil && alias != "" {
		return c.fail(ErrConfig, errors.New("the call has both On and an alias: leave one out"))
	}
	if c.op == nil {
		c.op, err = find(ctx, alias)
	}
	return err
}

// apply applies the options of the call. Options that change a setting work on a copy of the
// settings of the operation.
func (c *call) apply(ctx context.Context, opts []ExecuteOption) (r request, err error) {
	c.settings = &c.op.defaults
	for _, o := range opts {
		switch o := o.(type) {
		case nil:
			err = errNilOption
		case settingOption:
			if c.settings == &c.op.defaults {
				changed := c.op.defaults
				c.settings = &changed
			}
			err = o(c.settings, c.op)
		case outerScopeOption:
			r.inherit(outerScopes(ctx), c.op)
		default:
			err = r.add(o, c.op)
		}
		if err != nil {
			return r, err
		}
	}
	if r.fence != 0 {
		return r, errors.New("IfFence is for Resolve and Forget: leave it out")
	}
	if c.settings == &c.op.defaults {
		return r, nil
	}
	return r, c.op.check(c.settings)
}

// check returns an error if options contradict each other.
func (op *Operation) check(s *settings) error {
	if s.LeaseTTL > s.MaxLease {
		return fmt.Errorf("the lease of %v (WithLeaseTTL) is longer than WithMaxLease(%v): lower the first or raise the second", s.LeaseTTL, s.MaxLease)
	}
	if s.strict && s.Reconcile && !s.delayChosen {
		return errors.New("Strict refuses this: WithReconcile would ask at once, while a request of the earlier run may still arrive: " +
			"add WithReconcileAfter with the longest time for which a request can be on its way, or with 0 if none can")
	}
	return nil
}

// checkDuration returns an error if the duration is shorter than 1 ms. That usually means that
// the unit was forgotten: WithLeaseTTL(30) is 30 ns.
func checkDuration(option string, d time.Duration) error {
	const shortest = time.Millisecond
	switch {
	case d <= 0:
		return fmt.Errorf("%s(%v): pass a duration of at least %v", option, d, shortest)
	case d < shortest:
		return fmt.Errorf("%s(%v): shorter than %v; was the unit forgotten (%d*time.Second)?", option, d, shortest, d)
	}
	return nil
}

// resultType returns how results of type t are stored. It returns an error if the codec cannot
// encode them.
func (op *Operation) resultType(t reflect.Type, s *settings) (*outcome.Type, error) {
	if s.ownCodec {
		if known, ok := op.types.Load(t); ok {
			return known.(*outcome.Type), nil //nolint:forcetypeassert // nothing else is stored
		}
	}
	names := op.typeNames[outcome.BaseType(t)]
	if names == nil {
		name := outcome.TypeName(t)
		names = append([]string{name}, firstformat.TypeNames(name)...)
	}
	known, err := outcome.NewType(s.codec, t, names[0], names[1:]...)
	if err != nil {
		return nil, err
	}
	known.Fixed = op.typeNames
	if s.ownCodec {
		op.types.Store(t, known)
	}
	return known, nil
}

// readerOf returns the codec that can decode the stored result o, and how certain it is that o has the
// type t. It returns an error if o has another type, or if the codec is not known.
func (s *settings) readerOf(o *envelope.Outcome, t *outcome.Type) (codec.Codec, outcome.Match, error) {
	c, ok := s.reader(o.Codec)
	match := t.Match(o.Name)
	switch {
	case match == outcome.Other:
		return nil, match, fmt.Errorf("the stored result has the type %s, but the call returns a %s", o.Name, t.Name)
	case !ok:
		return nil, match, fmt.Errorf("the result was stored with the codec %q: add it to WithCodec", o.Codec)
	}
	return c, match, nil
}

// reader returns the codec with the given name.
func (s *settings) reader(name string) (codec.Codec, bool) {
	for _, c := range append([]codec.Codec{s.codec}, s.readers...) {
		if c.Name() == name {
			return c, true
		}
	}
	for _, c := range [...]codec.Codec{codec.MessagePack(), codec.JSON(), codec.Raw()} {
		if c.Name() == name {
			return c, true
		}
	}
	return nil, false
}

// address returns the key with the scopes of the request.
func (r *request) address(key string) firstformat.Address {
	return firstformat.Address{Key: key, Scopes: scopesIn(r.scope)}
}

// scopesIn returns the scopes in the field scope of a [request], outermost first.
func scopesIn(scope string) []string {
	parts, ok := identity.SplitParts(scope)
	if !ok {
		return nil
	}
	return parts[1:] // the first part is the key space
}

// storedKey returns the stored form of the key, in the scope of the request.
func (r *request) storedKey(op *Operation, key string) driver.Key {
	scope := op.scope
	if r.scope != "" {
		scope = identity.Shorten(r.scope)
	}
	return driver.Key{Scope: scope, ID: identity.Shorten(key)}
}
