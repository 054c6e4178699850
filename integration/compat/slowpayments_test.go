package compat_test

import "testing"

func TestReleaseNeverPaysAgainForASlowPayment(t *testing.T) {
	t.Parallel()
	wantReleaseAnswers(t, "3e2064cc", map[string]answers{
		"debit that waits":         {ofCheckout: `marked: true; paid, found by "pi_7"`},
		"debit that was woken":     {ofCheckout: `marked: true; paid, found by "pi_7"`},
		"debit beyond its window":  {ofCheckout: "marked: true; failed: false"},
		"hold that was woken":      {ofCheckout: "marked: true; failed: false"},
		"debit that cannot wait":   {ofCheckout: "marked: true; unknown"},
		"payout that was put off":  {ofCheckout: "paid; requests: 1"},
		"nested call that is kept": {ofCheckout: "marked: true; paid"},

		"payout that was withdrawn": {ofCheckout: "paid"},
		"backup that was held back": {ofCheckout: "paid"},
		"order around a debit":      {ofCheckout: `notes: 1; "receipt", <nil>`},
		"dead letter with a spare":  {ofCheckout: "notes: 2; dead letter: true"},

		"step that came early":     {ofCheckout: "marked: true; paid"},
		"order that began a debit": {ofCheckout: "copies: 1; marked: true; failed: false"},
		"debit with a caller":      {ofCheckout: `marked: true; notes: 1; "receipt", <nil>`},
	})
}

// The release ignores the notes and the links that keep a failure from hiding earlier work.
func TestReleaseNeverPaysAgainForWorkThatWasNoted(t *testing.T) {
	t.Parallel()
	wantReleaseAnswers(t, "44162cd2b", map[string]answers{
		"order that noted its payment": {ofCheckout: "notes: 3; paid"},
		"check after a noted payment":  {"unknown", "failed"},
		"window around a payment":      {"marked: true; unknown", "marked: true; unfinished"},
		"window around a step":         {"unknown", "unfinished"},
	})
}
