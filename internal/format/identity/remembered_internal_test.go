package identity

import (
	"testing"
)

func TestHasherRemembersALimitedNumberOfHashes(t *testing.T) {
	t.Parallel()
	h := newHasherTaking(0, 2)
	for n := range 2*maxRememberedHashes + 1 {
		h.signUp(t.Context(), n)
	}
	if n := len(h.remembered); n > maxRememberedHashes {
		t.Errorf("got %d hashes, want at most %d", n, maxRememberedHashes)
	}
}
