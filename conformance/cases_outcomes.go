package conformance

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/wait"
)

var outcomeCases = []testCase{
	{
		"outcomes/are-exact-bytes",
		"Outcomes are returned byte for byte, even if they contain NUL bytes or invalid UTF-8, or look like numbers or JSON.",
		needs{declaresLeases}, outcomeBytesAreUnchanged,
	},
	{
		"outcomes/large-ones-are-whole",
		"Outcomes of about 64 KiB and of 1 MiB are returned unchanged, unless they exceed MaxOutcome.",
		needs{declaresLeases}, largeOutcomesAreNotTruncated,
	},
	{
		"outcomes/too-large-is-an-error",
		"Given a 17 MiB outcome, Complete either stores all of it, or returns ErrTooLarge and leaves the key claimed so that its " +
			"owner can store a smaller one.",
		needs{declaresLeases}, oversizedOutcomeIsErrTooLarge,
	},
	{
		"outcomes/limit-is-exact",
		"Complete stores an outcome of exactly MaxOutcome bytes, but for one that's a byte longer, it returns ErrTooLarge and leaves the " +
			"claim unchanged.",
		needs{declaresLeases, declaresMaxOutcome}, maxOutcomeLimitIsExact,
	},
	{
		"outcomes/fingerprints-are-exact-bytes",
		"Claim returns the stored fingerprint byte for byte, even if it contains NUL bytes, invalid UTF-8, or trailing spaces.",
		needs{declaresLeases}, fingerprintBytesAreUnchanged,
	},
}

func allByteValues() []byte {
	all := make([]byte, 256)
	for i := range all {
		all[i] = byte(i)
	}
	return all
}

// wantOutcomeRoundTrip completes a new key with the outcome and checks that a duplicate receives
// the same bytes.
func (s *suite) wantOutcomeRoundTrip(id string, want []byte) {
	p := s.claimParams()
	p.Key = key(id)
	s.wantGranted(p)
	c := completeParams(p)
	c.Outcome = want
	s.complete(c)
	if got := s.wantDecision(driver.DecisionCompleted, withNewToken(p)).Outcome; !bytes.Equal(got, want) {
		s.Errorf("%s: the outcome has %d bytes, and is not the stored one of %d bytes", id, len(got), len(want))
	}
}

func outcomeBytesAreUnchanged(s *suite) {
	for _, text := range []string{
		"\x00", "\x00a", "a\x00", "a\x00b", "\xff\xfe", "0", "null", "{}", "''", `""`, " ", "\n", "1e3",
		string(allByteValues()),
	} {
		s.wantOutcomeRoundTrip(fmt.Sprintf("%.20q", text), []byte(text))
	}
}

func largeOutcomesAreNotTruncated(s *suite) {
	for _, n := range []int{1<<16 - 1, 1 << 16, 1<<16 + 1, 1 << 20} {
		if s.caps.MaxOutcome == 0 || n <= s.caps.MaxOutcome {
			s.wantOutcomeRoundTrip(fmt.Sprint(n, " bytes"), randomBytes(n))
		}
	}
}

// oversizedOutcomeSize exceeds 16 MiB, a common database limit.
const oversizedOutcomeSize = 17 << 20

// randomBytes returns n bytes that are random so that compression can't shrink them.
func randomBytes(n int) []byte {
	b := randomData()
	if n > len(b) {
		b = bytes.Repeat(b, n/len(b)+1)
	}
	return b[:n]
}

var randomData = sync.OnceValue(func() []byte {
	b := make([]byte, oversizedOutcomeSize)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b) // never fails
	return b
})

func oversizedOutcomeIsErrTooLarge(s *suite) {
	// On a busy machine, decoding the reply can outlast the usual reply timeout, and idem's drivers
	// would take the connection for dead.
	s.ctx = wait.WithReplyTimeout(s.ctx, wait.Longest)

	p := s.claimParams()
	s.wantGranted(p)
	c := completeParams(p)
	c.Outcome = randomBytes(oversizedOutcomeSize)
	if _, err := s.d.Complete(s.ctx, c); err != nil {
		if !errors.Is(err, driver.ErrTooLarge) {
			s.Errorf("Complete with 17 MiB returned %v, want ErrTooLarge", err)
		}
		s.wantDecision(driver.DecisionInFlight, withNewToken(p))
		c.Outcome = testOutcome
		s.complete(c)
	}
	if got := s.wantDecision(driver.DecisionCompleted, withNewToken(p)).Outcome; !bytes.Equal(got, c.Outcome) {
		s.Errorf("the outcome has %d bytes, and is not the stored one of %d bytes", len(got), len(c.Outcome))
	}
}

func maxOutcomeLimitIsExact(s *suite) {
	n := s.caps.MaxOutcome
	s.wantOutcomeRoundTrip("at the limit", randomBytes(n))
	p := s.claimParams()
	s.wantGranted(p)
	s.wantRecordUnchanged(p, func() {
		c := completeParams(p)
		c.Outcome = randomBytes(n + 1)
		if _, err := s.d.Complete(s.ctx, c); !errors.Is(err, driver.ErrTooLarge) {
			s.Errorf("Complete with %d bytes returned %v, want ErrTooLarge", n+1, err)
		}
	})
	s.complete(completeParams(p))
}

func fingerprintBytesAreUnchanged(s *suite) {
	for i, f := range [][]byte{
		allByteValues()[:64], allByteValues()[192:], []byte("v1: \x00"), []byte("v1: \x00\x00"), []byte("v1: A"), []byte("v1: a "),
	} {
		p := s.claimParams()
		p.Key = key(fmt.Sprint("fingerprint", i))
		p.Fingerprint = f
		s.wantGranted(p)
		if got := s.wantDecision(driver.DecisionInFlight, withNewToken(p)).Fingerprint; !bytes.Equal(got, f) {
			s.Errorf("while the key is in flight, the fingerprint is %q, want %q", got, f)
		}
		s.complete(completeParams(p))
		if got := s.wantDecision(driver.DecisionCompleted, withNewToken(p)).Fingerprint; !bytes.Equal(got, f) {
			s.Errorf("after the completion, the fingerprint is %q, want %q", got, f)
		}
	}
}
