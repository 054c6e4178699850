package driver

import (
	"fmt"
	"time"
)

// Validate returns an error that wraps [ErrInvalid] if the parameters are not valid. A driver calls
// it before it sends a request.
func (p ClaimParams) Validate() error {
	switch {
	case p.Lease <= 0:
		return invalid("the lease is %v, but must be positive", p.Lease)
	case p.OnLapse != TakeOver && p.OnLapse != Uncertain:
		return invalid("OnLapse is %v, but must be TakeOver or Uncertain", p.OnLapse)
	case p.OnLapse == Uncertain && p.Retention <= 0:
		return invalid("the retention is %v, but must be positive", p.Retention)
	case p.Tombstone < 0:
		return invalid("the tombstone is %v, but must not be negative", p.Tombstone)
	case p.Guarantee < AtLeastOnce || p.Guarantee > ExactlyOnce:
		return invalid("unknown guarantee %v", p.Guarantee)
	case p.Format < 1:
		return invalid("the format is %d, but must be at least 1", p.Format)
	case len(p.Owner) > MaxOwner:
		return invalid("the owner is %d bytes long, but the limit is %d", len(p.Owner), MaxOwner)
	case len(p.Input) > 0 && p.Guarantee == ExactlyOnce:
		return invalid("an %v claim must not have an input", p.Guarantee)
	}
	return validOwner(p.Key, p.Token)
}

// Validate returns an error that wraps [ErrInvalid] if the parameters are not valid.
func (p CompleteParams) Validate() error {
	switch {
	case p.To != StateCompleted && p.To != StateUncertain:
		return invalid("To is %v, but must be Completed or Uncertain", p.To)
	case (p.To == StateCompleted) != (len(p.Outcome) > 0):
		return invalid("the outcome is %d bytes long, but must be empty for Uncertain and nonempty for Completed", len(p.Outcome))
	case p.NotBegun && p.To != StateUncertain:
		return invalid("NotBegun is set for %v, but is only allowed for Uncertain", p.To)
	case p.Step != nil && p.To != StateCompleted:
		return invalid("Step is set for %v, but is only allowed for Completed", p.To)
	case p.Unfinished && p.To != StateUncertain:
		return invalid("Unfinished is set for %v, but is only allowed for Uncertain", p.To)
	case p.Format < 1:
		return invalid("the format is %d, but must be at least 1", p.Format)
	}
	if err := validLife(p.Retention, p.Tombstone); err != nil {
		return err
	}
	return validOwner(p.Key, p.Token)
}

// Validate returns an error that wraps [ErrInvalid] if the parameters are not valid.
func (p ReleaseParams) Validate() error {
	switch {
	case p.Keep < 0:
		return invalid("Keep is %v, but must not be negative", p.Keep)
	case len(p.Owner) > MaxOwner:
		return invalid("the owner is %d bytes long, but the limit is %d", len(p.Owner), MaxOwner)
	}
	return validOwner(p.Key, p.Token)
}

// Validate returns an error that wraps [ErrInvalid] if the parameters are not valid.
func (p RenewParams) Validate() error {
	if p.Lease <= 0 {
		return invalid("the lease is %v, but must be positive", p.Lease)
	}
	return validOwner(p.Key, p.Token)
}

// Validate returns an error that wraps [ErrInvalid] if the parameters are not valid.
func (p ResolveParams) Validate() error {
	switch p.Action {
	case ResolveCompleted:
		if len(p.Outcome) == 0 {
			return invalid("ResolveCompleted requires an outcome")
		}
		if err := validLife(p.Retention, p.Tombstone); err != nil {
			return err
		}
	case ResolveRetain:
		if err := validLife(p.Retention, 0); err != nil {
			return err
		}
	case ResolveGiveUp:
		if p.From != StateClaimed && p.From != StateUncertain && p.From != StateReleased {
			return invalid("ResolveGiveUp requires From to be Claimed, Uncertain, or Released, not %v", p.From)
		}
	case ResolveNotRun, ResolveForget, ResolveDiscard, ResolveErase:
	default:
		return invalid("unknown action %v", p.Action)
	}
	if p.Format < 1 {
		return invalid("the format is %d, but must be at least 1", p.Format)
	}
	return validKey(p.Key)
}

// Validate returns an error that wraps [ErrInvalid] if the parameters are not valid.
func (p PostponeParams) Validate() error {
	switch {
	case p.For <= 0:
		return invalid("For is %v, but must be positive", p.For)
	case p.Format < 1:
		return invalid("the format is %d, but must be at least 1", p.Format)
	}
	return validKey(p.Key)
}

func validLife(retention, tombstone time.Duration) error {
	switch {
	case retention <= 0:
		return invalid("the retention is %v, but must be positive", retention)
	case tombstone < 0:
		return invalid("the tombstone is %v, but must not be negative", tombstone)
	}
	return nil
}

func validOwner(k Key, t Token) error {
	if t == (Token{}) {
		return invalid("the token must not be zero")
	}
	return validKey(k)
}

func validKey(k Key) error {
	if k.Scope == "" || k.ID == "" || len(k.Scope) > MaxKeyPart || len(k.ID) > MaxKeyPart {
		return invalid("the key's scope and ID are %d and %d bytes long, but each must be 1 to %d bytes",
			len(k.Scope), len(k.ID), MaxKeyPart)
	}
	return nil
}

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{ErrInvalid}, args...)...)
}
