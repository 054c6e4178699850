package conformance

import (
	"strconv"
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
)

var keyCases = []testCase{
	{
		"keys/bytes-distinguish",
		"Claim, Renew, Release, Complete, Inspect, and Resolve compare Scope and ID byte for byte, so two keys have their own records " +
			"even if they differ only in case, accents, whitespace, NUL bytes, or invalid UTF-8.",
		needs{declaresLeases}, keysAreComparedByteWise,
	},
	{
		"keys/every-byte-distinguishes",
		"A key's ID can have any of the 256 byte values at its start, middle, or end, and each value produces a separate record.",
		needs{declaresLeases}, everyByteValueMakesNewKey,
	},
	{
		"keys/scope-and-id-stay-apart",
		"Two keys have separate records even if joining their Scope and ID produces the same string, as with (ab, c) and (a, bc).",
		needs{declaresLeases}, scopeAndIDDoNotCollide,
	},
	{
		"keys/long-ones-are-whole",
		"A key's Scope and ID can each be MaxKeyPart bytes long, and two such keys have separate records even if only the last byte differs.",
		needs{declaresLeases}, longKeysAreNotTruncated,
	},
}

// wantDistinctRecords checks that each key has its own record. It completes each with a different
// outcome, and reads them all again.
func (s *suite) wantDistinctRecords(keys []driver.Key) {
	seen := make(map[driver.Key]bool)
	for _, k := range keys {
		if seen[k] {
			s.Fatalf("the test case lists the key %q twice", k)
		}
		seen[k] = true
	}
	each := func(f func(i int, p driver.ClaimParams)) {
		// The callers are only there for speed. In a bubble, they would make each run different,
		// and with a single writer, they would starve each other of the write lock until one of
		// them gets ErrBusy.
		callers := 16
		if s.h.Bubble || s.caps.SingleWriter {
			callers = 1
		}
		s.runConcurrently(callers, func(caller int) {
			for i := caller; i < len(keys); i += callers {
				p := s.claimParams()
				p.Key = keys[i]
				f(i, p)
			}
		})
	}
	each(func(i int, p driver.ClaimParams) {
		res, err := s.d.Claim(s.ctx, p)
		if err != nil || res.Decision != driver.DecisionClaimed {
			s.Errorf("the claim of %q returned %v, %v; want Claimed", p.Key, res.Decision, err)
			return
		}
		c := completeParams(p)
		c.Outcome, c.Retention = strconv.AppendInt(nil, int64(i), 10), time.Hour // so it doesn't expire before the last key is done
		s.complete(c)
	})
	each(func(i int, p driver.ClaimParams) {
		if res := s.claim(p); string(res.Outcome) != strconv.Itoa(i) {
			s.Errorf("the outcome of %q is %q, want %d", p.Key, res.Outcome, i)
		}
	})
}

func keysAreComparedByteWise(s *suite) {
	ids := []string{
		"Abc", "abc", "ABC", "abc ", " abc", "abc\t", "abc\n", "abc\x00",
		"ábc", "a\u0301bc", "ß", "ss", "SS", "ı", "i", "İ", "K", "\u212a",
		"a\x00b", "a\x00c", "a", "\x00", "\x00\x00", "\xff", "\xfe", "\xff\xfe", "\ufffd",
		"a%", "a_", "a'", `a"`, `a\`, "a\\\\", "{a}", "{}", "a*", "a?", "a:b", "a/b", "🔑", "🔑\ufe0f", "1", "01", "1.0",
	}
	var keys []driver.Key
	for _, id := range ids {
		keys = append(keys, key(id), driver.Key{Scope: id, ID: "id"})
	}
	s.wantDistinctRecords(keys)
	s.wantCallsToFindAwkwardKeys()
}

func everyByteValueMakesNewKey(s *suite) {
	var keys []driver.Key
	for b := range 256 {
		c := string([]byte{byte(b)})
		keys = append(keys, key(c+"tail"), key("mid"+c+"dle"), key("head"+c))
	}
	s.wantDistinctRecords(keys)
}

func scopeAndIDDoNotCollide(s *suite) {
	s.wantDistinctRecords([]driver.Key{
		{Scope: "a:b", ID: "c"}, {Scope: "a", ID: "b:c"},
		{Scope: "a", ID: "bc"}, {Scope: "ab", ID: "c"},
		{Scope: "a\x00", ID: "b"}, {Scope: "a", ID: "\x00b"},
		{Scope: "1:a", ID: "b"}, {Scope: "1", ID: "a:b"},
		{Scope: "a/", ID: "b"}, {Scope: "a", ID: "/b"},
		{Scope: "first consumer", ID: "message"}, {Scope: "second consumer", ID: "message"},
	})
}

func longKeysAreNotTruncated(s *suite) {
	var keys []driver.Key
	for _, unit := range []string{"k", "é", "🔑", "\x00", "\xff"} {
		most := strings.Repeat(unit, driver.MaxKeyPart/len(unit))
		for _, end := range []string{"x", "y"} {
			long := most[:driver.MaxKeyPart-1] + end
			keys = append(keys,
				driver.Key{Scope: long, ID: long},
				driver.Key{Scope: "scope", ID: long},
				driver.Key{Scope: long, ID: "id"})
		}
	}
	s.wantDistinctRecords(keys)
}
