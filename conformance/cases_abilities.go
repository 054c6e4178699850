package conformance

import "github.com/idem-go/idem/driver"

var abilityCases = []testCase{
	{
		"abilities/overlapper-sees-the-same-records",
		"If OverlapParams.Other is the same handle or another handle to the same store, Overlaps reports an overlap exactly when Scope " +
			"and OtherScope are equal byte for byte.",
		needs{isOverlapper}, overlapperSeesSameRecords,
	},
}

func overlapperSeesSameRecords(s *suite) {
	o, _ := driver.As[driver.Overlapper](s.d)
	for _, other := range s.openHandles(2) {
		if !o.Overlaps(driver.OverlapParams{Scope: "a", Other: other, OtherScope: "a"}).Overlap {
			s.Errorf("Overlaps returned false for the same scope")
		}
		if o.Overlaps(driver.OverlapParams{Scope: "a", Other: other, OtherScope: "b"}).Overlap {
			s.Errorf("Overlaps returned true for two different scopes")
		}
	}
	s.wantAwkwardScopesToOverlapOnlyThemselves(o)
}
