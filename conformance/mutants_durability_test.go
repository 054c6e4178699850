package conformance

import (
	"maps"
	"testing"

	"github.com/idem-go/idem/conformance/internal/tiny"
	"github.com/idem-go/idem/driver"
)

var durabilityFaults = []fault{
	{name: "keeps claims only in memory", harness: losingOnReopening(driver.StateClaimed)},
	{name: "keeps outcomes only in memory", harness: losingOnReopening(driver.StateCompleted)},
}

func losingOnReopening(lost driver.State) func(*Harness) {
	return func(h *Harness) {
		h.Reopen = func(_ testing.TB, d driver.Driver) driver.Driver {
			m := d.(*mutant)
			m.Mu.Lock()
			defer m.Mu.Unlock()
			maps.DeleteFunc(m.Records, func(_ driver.Key, r tiny.Record) bool { return r.State == lost })
			return m
		}
	}
}
