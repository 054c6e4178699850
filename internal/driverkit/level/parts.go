package level

import (
	"strings"

	"github.com/idem-go/idem/driver"
)

// Parts is a set of a driver's optional interfaces, guarantees, and features.
type Parts uint32

// The parts, in the order of [partNames].
const (
	Inspector Parts = 1 << iota
	Lister
	Resolver
	Purger
	Resumer
	StepKeeper
	BegunStepKeeper

	AtLeastOnce
	AtMostOnce

	Tombstone
	Reconcile
	Correct
	NotBegun
	FirstInput
	Erase
	Count
	DueAt
	OnlyNew

	Verifier // not every store has settings to check

	// Complete is what all of idem's own drivers share.
	Complete = Verifier - 1

	interfaces = AtLeastOnce - 1
)

var partNames = [...]string{
	"driver.Inspector", "driver.Lister", "driver.Resolver", "driver.Purger", "driver.Resumer", "driver.StepKeeper", "driver.BegunStepKeeper",
	"driver.AtLeastOnce", "driver.AtMostOnce",
	"driver.FeatureTombstone", "driver.FeatureReconcile", "driver.FeatureCorrect", "driver.FeatureNotBegun", "driver.FeatureFirstInput",
	"driver.FeatureErase", "driver.FeatureCount", "driver.FeatureDueAt", "driver.FeatureOnlyNew",
	"driver.Verifier",
}

// declaredIn relies on the features having the same order here as in package driver.
func declaredIn(caps driver.Capabilities) Parts {
	parts := Parts(caps.Features) * Tombstone & Complete
	if caps.Guarantees.Has(driver.AtLeastOnce) {
		parts |= AtLeastOnce
	}
	if caps.Guarantees.Has(driver.AtMostOnce) {
		parts |= AtMostOnce
	}
	return parts
}

// String lists the parts by their names in package driver.
func (p Parts) String() string {
	var names []string
	for i, name := range partNames {
		if p&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	if len(names) < 3 {
		return strings.Join(names, " and ")
	}
	last := len(names) - 1
	return strings.Join(names[:last], ", ") + ", and " + names[last]
}
