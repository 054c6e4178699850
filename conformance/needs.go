package conformance

import (
	"slices"
	"strings"

	"github.com/idem-go/idem/driver"
)

// need is something that a case needs.
type need struct {
	what string
	met  func(s *suite) bool
}

type needs []need

// String returns the text for [Case].Needs.
func (n needs) String() string {
	words := make([]string, len(n))
	for i := range n {
		words[i] = n[i].what
	}
	return strings.Join(words, ", ")
}

// missing returns the first need that is not met, or "" if all are.
func (n needs) missing(s *suite) string {
	for _, one := range n {
		if !one.met(s) {
			return one.what
		}
	}
	return ""
}

// has reports whether the list contains the need.
func (n needs) has(other need) bool {
	return slices.ContainsFunc(n, func(one need) bool { return one.what == other.what })
}

var (
	declaresAtLeastOnce = declares(driver.AtLeastOnce)
	declaresAtMostOnce  = declares(driver.AtMostOnce)
	declaresExactlyOnce = declares(driver.ExactlyOnce)
	lacksExactlyOnce    = not(declaresExactlyOnce)
	tombstones          = feature(driver.FeatureTombstone, "FeatureTombstone")
	reconciling         = feature(driver.FeatureReconcile, "FeatureReconcile")
	correcting          = feature(driver.FeatureCorrect, "FeatureCorrect")
	declaresNotBegun    = feature(driver.FeatureNotBegun, "FeatureNotBegun")
	firstInput          = feature(driver.FeatureFirstInput, "FeatureFirstInput")
	erasing             = feature(driver.FeatureErase, "FeatureErase")
	counting            = feature(driver.FeatureCount, "FeatureCount")
	dueTimes            = feature(driver.FeatureDueAt, "FeatureDueAt")

	inspector  = implements[driver.Inspector]("an Inspector")
	lister     = implements[driver.Lister]("a Lister")
	resolver   = implements[driver.Resolver]("a Resolver")
	purger     = implements[driver.Purger]("a Purger")
	resumer    = implements[driver.Resumer]("a Resumer")
	scheduler  = implements[driver.Scheduler]("a Scheduler")
	stepKeeper = implements[driver.StepKeeper]("a StepKeeper")
	overlapper = implements[driver.Overlapper]("an Overlapper")
	finder     = implements[driver.TransactionFinder]("a TransactionFinder")

	savepoints      = need{"savepoints", func(s *suite) bool { return !s.caps.NoSavepoints }}
	singleWriter    = need{"SingleWriter", func(s *suite) bool { return s.caps.SingleWriter }}
	ownTransactions = need{"InTransaction", func(s *suite) bool { return s.h.InTransaction != nil }}

	declaresLeases = need{"AtLeastOnce or AtMostOnce", func(s *suite) bool {
		return declaresAtLeastOnce.met(s) || declaresAtMostOnce.met(s)
	}}
	advanceableClock = need{"Bubble or Advance", func(s *suite) bool {
		return s.h.canAdvanceClock()
	}}
	shared          = need{"Shared", func(s *suite) bool { return s.caps.Shared }}
	skewed          = need{"Skewed", func(s *suite) bool { return s.h.Skewed != nil }}
	interrupts      = need{"Interrupt", func(s *suite) bool { return s.h.Interrupt != nil }}
	remote          = need{"Remote", func(s *suite) bool { return s.h.Remote != nil }}
	searchableStore = need{"Contains", func(s *suite) bool { return s.h.Contains != nil }}
	limited         = need{"a MaxOutcome", func(s *suite) bool { return s.caps.MaxOutcome > 0 }}
)

func declares(g driver.Guarantee) need {
	return need{g.String(), func(s *suite) bool { return s.caps.Guarantees.Has(g) }}
}

func feature(f driver.Features, name string) need {
	return need{name, func(s *suite) bool { return s.caps.Features.Has(f) }}
}

func implements[T any](name string) need {
	return need{name, func(s *suite) bool {
		_, ok := driver.As[T](s.d)
		return ok
	}}
}

func not(n need) need {
	return need{"no " + n.what, func(s *suite) bool { return !n.met(s) }}
}
