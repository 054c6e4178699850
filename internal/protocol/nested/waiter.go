package nested

import (
	"context"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/callstate"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
	"github.com/idem-go/idem/internal/protocol/steprecord"
)

// A waiting call's waiter is the last call or job that was left waiting for it. Its key is a step note too.

// These are stored, so they must never change.
const (
	waiterPrefix     = "waiter-"
	waiterLayoutName = "waiter, version 1" // an envelope whose text joins the key's scope and ID
)

// RememberWaiter stores the key of the run's waiter. A failure is only reported.
func (m Memory) RememberWaiter(ctx context.Context, waiter driver.Key) {
	key := m.keyOfNote(waiterPrefix, driver.Key{})
	stored, err := m.Format.Seal(key, envelope.AppendHeader(nil, envelope.Value, "", waiterLayoutName, identity.JoinParts(waiter.Scope, waiter.ID)))
	if err != nil { // the call's own outcome fails in the same way, and reports it
		return
	}
	isCurrent := func(existing []byte) bool { return m.openWaiter(key, existing) == waiter }
	m.Run.WriteStepNote(ctx, &engine.StepNote{Key: key, ListedName: steprecord.NestedOutcomeName, Stored: stored, IsCurrent: isCurrent},
		"could not remember which call waits for this one, so that call may end ten minutes late")
}

// RecallWaiter returns the zero Key if the run has no waiter.
func (m Memory) RecallWaiter(ctx context.Context) (driver.Key, error) {
	key := m.keyOfNote(waiterPrefix, driver.Key{})
	stored, err := m.Run.ReadStepNote(ctx, key)
	if stored == nil {
		return driver.Key{}, err
	}
	return m.openWaiter(key, stored), nil
}

// openWaiter returns the zero Key if the note is unreadable.
func (m Memory) openWaiter(key driver.Key, stored []byte) driver.Key {
	plain, _ := m.Format.Open(key, stored)
	o, err := envelope.Parse(plain)
	if parts, _ := identity.SplitParts(o.Text); err == nil && o.Name == waiterLayoutName && len(parts) == 2 {
		return driver.Key{Scope: parts[0], ID: parts[1]}
	}
	return driver.Key{}
}

// WakeWaiter makes a call or job due if it's in this store, and still waiting. It ignores errors, because a waiter
// also runs by itself.
func WakeWaiter(ctx context.Context, store driver.Driver, waiter driver.Key) {
	if seen, err := engine.Inspect(ctx, store, waiter); err == nil && callstate.Of(&seen.Record).Phase == callstate.Waiting {
		seen.Record.Key = waiter
		_, _ = engine.RunNow(ctx, store, &seen.Record)
	}
}
