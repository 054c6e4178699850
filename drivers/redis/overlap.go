package idemredis

import (
	"slices"
	"strconv"
	"strings"

	"github.com/idem-go/idem/driver"
)

// Overlaps implements [driver.Overlapper]. Two stores overlap if they can use the same Redis key on
// the same server:
//
//   - Clients with an address in common use the same server. Overlaps can't distinguish a server's
//     numbered databases.
//   - Stores with the same prefix overlap if their scopes match.
//   - If one prefix begins with the other, as with "idem:" and "idem:8:", the remainder can look
//     like a record's length and scope. In that case, the stores overlap regardless of their
//     scopes.
//
// As a result, [idem.NewRegistry] also rejects operations with the same scope that differ only in
// their numbered database or, with go-redis, their Sentinel master. To use both, leave one out of
// the registry, select it with [idem.On], and call its Verify and Drain methods yourself.
//
// [idem.NewRegistry]: https://pkg.go.dev/github.com/idem-go/idem#NewRegistry
// [idem.On]: https://pkg.go.dev/github.com/idem-go/idem#On
func (s *Store) Overlaps(p driver.OverlapParams) driver.OverlapResult {
	o, ok := p.Other.(*Store)
	if !ok || !sameServer(s.client, o.client) {
		return driver.OverlapResult{}
	}
	if s.prefix == o.prefix {
		return driver.OverlapResult{Overlap: p.Scope == p.OtherScope}
	}
	short, long := s.prefix, o.prefix
	if len(short) > len(long) {
		short, long = long, short
	}
	rest, extends := strings.CutPrefix(long, short)
	return driver.OverlapResult{Overlap: extends && prefixExtensionCollides(rest)}
}

func sameServer(a, b Client) bool {
	addrs := b.Addrs()
	return slices.ContainsFunc(a.Addrs(), func(addr string) bool { return slices.Contains(addrs, addr) })
}

// prefixExtensionCollides reports whether two stores can produce the same Redis key when one prefix
// extends the other by s. For "idem:" and "idem:8:", s is "8:", which looks like the start of a
// record with an 8-byte scope.
//
// After its prefix, a key has the scope's length (1 to [driver.MaxKeyPart]) and a colon. A digit
// always follows s, because the store with the longer prefix appends a length too.
func prefixExtensionCollides(s string) bool {
	digits, _, colon := strings.Cut(s, ":")
	n, err := strconv.Atoi(digits)
	return err == nil && digits[0] >= '1' && digits[0] <= '9' && n <= driver.MaxKeyPart &&
		(colon || n*10 < driver.MaxKeyPart)
}
