package idemredis_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
)

func TestRecordWithAnUnknownValueInItsHeaderIsNotChanged(t *testing.T) {
	t.Parallel()
	b, p := setup(t), claimOf("pay-1")
	b.mustClaim(p, driver.DecisionClaimed)
	b.mustComplete(p, "paid")
	sound := b.read(p.Key)
	for name, c := range map[string]struct {
		offset int
		value  string
		want   error
	}{
		"another magic":                        {0, "json", driver.ErrCorrupt},
		"another magic with a high version":    {0, "json\x09", driver.ErrCorrupt},
		"an outcome in the version for inputs": {4, "\x02", driver.ErrNewerFormat},
		"an unknown OnLapse":                   {6, "\x03", driver.ErrCorrupt},
		"an unknown guarantee":                 {7, "\x04", driver.ErrCorrupt},
	} {
		damaged := bytes.Clone(sound)
		copy(damaged[c.offset:], c.value)
		b.write(p.Key, damaged)
		b.refuses(name, p, c.want)
	}
}

func TestRecordMayHaveEveryGuarantee(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for _, guarantee := range []driver.Guarantee{driver.AtLeastOnce, driver.AtMostOnce, driver.ExactlyOnce} {
		h := b.historyOf(claimOf(guarantee.String()))
		h.params.Guarantee = guarantee
		h.claim()
		if got := h.inspect().Record.Guarantee; got != guarantee {
			t.Errorf("got %v, want %v", got, guarantee)
		}
	}
}

func TestRecordOfTheFirstFormatCanBeCompletedAndReplayed(t *testing.T) {
	t.Parallel()
	b := setup(t)
	// The first format has one more byte at offset 9, and lacks the owner's length at offset 83.
	convert := func(k driver.Key) {
		record := b.read(k)
		b.write(k, slices.Concat(record[:9], []byte{0}, record[9:83], record[84:]))
	}

	for _, fingerprint := range []string{"", "v1: mine"} {
		p := claimOf("fingerprint " + fingerprint)
		p.Fingerprint = []byte(fingerprint)
		fence := b.mustClaim(p, driver.DecisionClaimed).Fence
		convert(p.Key)
		b.mustComplete(p, "paid")
		convert(p.Key)

		got := b.mustClaim(claimOf(p.Key.ID), driver.DecisionCompleted)
		if string(got.Outcome) != "paid" || string(got.Fingerprint) != fingerprint || got.Fence != fence {
			t.Errorf("got %+v, want the outcome with fingerprint %q and fence %d", got, fingerprint, fence)
		}
	}
}

func TestValueOfAnotherProgramIsNoProofOfTheFirstFormat(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.write(key("string"), []byte(strings.Repeat("x", 16)+"\x00\x00\x00\x01"))
	do(t, b.client, "HSET", b.physical(key("hash")), "field", "value")

	for _, id := range []string{"string", "hash"} {
		first, err := traits.Of(b).FirstFormat.Recognizes(t.Context(), driver.Record{Key: key(id), State: driver.StateReleased})
		testenv.Must(t, err)
		if first {
			t.Errorf("a %s was taken for a record of the first format", id)
		}
	}
}
