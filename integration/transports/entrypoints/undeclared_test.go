package entrypoints_test

import "testing"

func TestUndeclaredErrorIsTransientBehindEveryEntryPoint(t *testing.T) {
	t.Parallel()
	for modeName, m := range modes {
		for clientName, send := range clients {
			t.Run(modeName+"/"+clientName, func(t *testing.T) {
				t.Parallel()
				seen := cell{mode: m, client: send, ending: endings[undeclared]}.play(t)
				if seen.stored() || seen.unknown() != m.holds {
					t.Errorf("the record is %v, want that of a transient error", seen.record.State)
				}
			})
		}
	}
}
