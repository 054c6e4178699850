// Package steprecord describes how a step is stored, and lets an operator settle one that didn't
// finish. Package call builds on it to run steps, and the operators' tools use it without a run.
package steprecord

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/level"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/identity"
)

// Key returns the key of a step's record. names holds the step's name after those of the steps
// around it. The key includes the generation, so that once a call's key expires or is forgotten,
// its next run doesn't find the old steps.
func Key(call driver.Key, generation int64, names string) driver.Key {
	return driver.Key{
		Scope: identity.JoinScope(call.Scope, ""), // a call's scopes have no empty part, so none can collide with this
		ID:    identity.Shorten(identity.JoinParts(call.ID, strconv.FormatInt(generation, 10), names)),
	}
}

// DisplayName returns the names that [Key] takes in the form that people see.
func DisplayName(names string) string {
	parts, _ := identity.SplitParts(names)
	return strings.Join(parts, " / ")
}

const failedSuffix = " (failed)"

// ListedName returns the name under which the store lists a step that has an outcome.
func ListedName(name string, failed bool) string {
	if failed {
		name += failedSuffix
	}
	return identity.Shorten(name)
}

// IsListedAsFailed reports whether a finished step's listed name shows that its outcome is a failure.
func IsListedAsFailed(listed string) bool { return strings.HasSuffix(listed, failedSuffix) }

// NameInList reverses [ListedName], unless that shortened the name.
func NameInList(listed string) string { return strings.TrimSuffix(listed, failedSuffix) }

// NestedOutcomeName is the name under which the store lists a nested call's remembered outcome.
const NestedOutcomeName = "idem.nested"

// Finished returns the steps of a call's function that have an outcome, in any order.
func Finished(ctx context.Context, d driver.Driver, call *driver.Record) ([]driver.Step, error) {
	res, err := engine.Once(ctx, level.Of(d).StepKeeper.Steps, driver.StepsParams{Key: call.Key, Generation: call.Generation})
	return slices.DeleteFunc(res.Steps, func(s driver.Step) bool { return s.Name == NestedOutcomeName || isMarker(s.Name) }), err
}

// InterruptedTxRetention keeps a transactional step's record while a run may have committed it but
// none finished it. It stands in for [driver.RetainForever], which a [driver.TakeOver] claim can't
// ask for.
const InterruptedTxRetention = 100 * 365 * 24 * time.Hour
