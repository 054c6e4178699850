package compat_test

import "testing"

// The release skips what it can't read in a note, and treats a waiting step as an interrupted one.
func TestReleaseNeverPaysAgainForASlowPayment(t *testing.T) {
	t.Parallel()
	wantReleaseAnswers(t, "3e2064cc", map[string]answers{
		"debit that waits":         {`marked: true; paid, found by "pi_7"`, `marked: true; paid, found by ""`},
		"debit that was woken":     {`marked: true; paid, found by "pi_7"`, `marked: true; paid, found by ""`},
		"debit beyond its window":  {ofCheckout: "marked: true; failed: false"},
		"hold that was woken":      {ofCheckout: "marked: true; failed: false"},
		"debit that cannot wait":   {ofCheckout: "marked: true; unknown"},
		"payout that was put off":  {ofCheckout: "paid; requests: 1"},
		"nested call that is kept": {ofCheckout: "marked: true; paid"},

		"payout that was withdrawn": {"paid", "unfinished"},
		"backup that was held back": {ofCheckout: "paid"},
		"order around a debit":      {ofCheckout: `notes: 1; "receipt", <nil>`},
		"dead letter with a spare":  {ofCheckout: "notes: 2; dead letter: true"},

		"step that came early":     {ofCheckout: "marked: true; paid"},
		"order that began a debit": {ofCheckout: "copies: 1; marked: true; failed: false"},
		"debit with a caller":      {ofCheckout: `marked: true; notes: 1; "receipt", <nil>`},
	})
}
