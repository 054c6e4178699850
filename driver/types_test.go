package driver_test

import (
	"testing"

	"github.com/idem-go/idem/driver"
)

func TestFingerprintsDifferOnlyIfTheyCanBeCompared(t *testing.T) {
	t.Parallel()
	const fingerprint = "\x01\x00\x00\x00five"
	for other, want := range map[string]bool{
		fingerprint:            true,
		"":                     true,
		"\x01\x00\x00\x00nine": false,
		"\x81\x00\x00\x00nine": false, // the new form of the same version
		"\x02\x00\x00\x00nine": true,  // another version
		"\x01\x00\x00\x07nine": true,  // another secret
	} {
		a, b := []byte(fingerprint), []byte(other)
		if driver.SameFingerprint(a, b) != want || driver.SameFingerprint(b, a) != want {
			t.Errorf("%q: want %t in either order", other, want)
		}
	}
}
