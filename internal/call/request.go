package call

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/idem-go/idem/driver"
	api "github.com/idem-go/idem/internal/api"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/former"
)

// Request holds the options that identify a call, such as its scope and fingerprint.
type Request struct {
	Scope              string // the stored form of the nested scopes, before it is shortened; empty: none
	fingerprint        []byte
	Fingerprinted      any // the value passed to WithFingerprint
	hasPassword        bool
	formerFingerprints former.Fingerprints
	LacksOuterScope    bool              // the call has WithOuterScope, but there is no scope to inherit
	inheritedScopes    former.ScopeRange // the scopes that WithOuterScope added
	ignoredFields      []string          // the parts of the request that the fingerprint does not cover
	UnseenParts        []identity.UnseenPart
	ExpectedFence      int64
	ExpectedState      driver.State // set by IfUnchanged
	ExpectedEnd        time.Time    // set by IfUnchanged
	Step               *string      // set by AtStep
	OutcomeAdapter     core.OutcomeAdapter
	FirstFormatLocator former.FirstFormatOption
}

// ApplyOptions combines a call's options with the operation's defaults. Concurrent calls share
// those defaults, so it copies them, but only once an option changes a setting.
func ApplyOptions(ctx context.Context, op *core.Operation, opts []api.ExecuteOption) (cfg *core.Config, r Request, err error) {
	cfg = &op.Defaults
	change := func(option core.SettingOption) error {
		if cfg == &op.Defaults {
			changed := op.Defaults
			cfg = &changed
		}
		return option.Apply(cfg, op)
	}
	for _, o := range opts {
		switch o := o.(type) {
		case nil:
			err = core.ErrNilOption
		case core.SettingOption:
			err = change(o)
		case core.OuterScopeOption:
			r.inheritScopes(outerScopes(ctx), op)
		default:
			err = r.ApplyOption(o, op)
		}
		if err != nil {
			return cfg, r, err
		}
	}
	if r.ExpectedFence != 0 {
		return cfg, r, errors.New("IfUnchanged applies only to Resolve, Correct, and Forget")
	}
	if r.Step != nil {
		return cfg, r, core.ErrAtStepMisused
	}
	if cfg == &op.Defaults {
		return cfg, r, nil
	}
	return cfg, r, op.CheckSettings(cfg)
}

// ApplyOption records an option that identifies the request, such as a scope or fingerprint, and
// ignores any other.
func (r *Request) ApplyOption(o any, op *core.Operation) (err error) {
	switch o := o.(type) {
	case api.ScopeOption:
		if o.Scope() == "" {
			return errors.New("WithScope: the scope must not be empty")
		}
		r.Scope = identity.AppendPart(cmp.Or(r.Scope, op.NestedScopePrefix), o.Scope())
	case former.FirstFormatOption:
		r.FirstFormatLocator = o
	case core.IfUnchangedOption:
		r.ExpectedFence, r.ExpectedState, r.ExpectedEnd = o.Expected()
		if r.ExpectedFence <= 0 || r.ExpectedState == 0 {
			return errors.New("IfUnchanged: the record is empty; pass one that Inspect found")
		}
	case core.AtStepOption:
		if r.Step != nil {
			return errors.New("AtStep was passed more than once")
		}
		r.Step = o.Name()
	case core.AdapterOption:
		r.OutcomeAdapter = o.Adapter
		err = core.ErrIfNil("WithOutcomeAdapter", o.Adapter == nil)
	case core.FingerprintOption:
		var found identity.Fingerprints
		found, err = o.Compute(op.Secrets.FingerprintKey())
		r.fingerprint, r.Fingerprinted, r.hasPassword = found.Current, found.Request, found.HasPassword
		r.formerFingerprints.SetOwn(found)
		r.formerFingerprints.Compute = o.Compute
		r.ignoredFields = withoutUncheckedFields(op, found)
		r.UnseenParts = found.Unseen
	case core.FormerFingerprintOption:
		r.formerFingerprints.Sources = append(r.formerFingerprints.Sources, o)
		err = core.ErrIfNil("WithFormerFingerprint", o.Get == nil)
	}
	return err
}

// StoredKey returns the key as the driver sees it. A long key or scope is shortened with a hash to
// fit the store's limit.
func (r *Request) StoredKey(op *core.Operation, key string) driver.Key {
	scope := op.StoredScope
	if r.Scope != "" {
		scope = identity.Shorten(r.Scope)
	}
	return driver.Key{Scope: scope, ID: identity.Shorten(key)}
}
