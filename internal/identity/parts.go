package identity

import (
	"strconv"
	"strings"
)

// JoinParts joins the parts with [AppendPart].
func JoinParts(parts ...string) (joined string) {
	for _, part := range parts {
		joined = AppendPart(joined, part)
	}
	return joined
}

// SplitParts returns the parts that [AppendPart] joined. ok is false if s isn't a list of one or more parts.
func SplitParts(s string) (parts []string, ok bool) {
	for s != "" {
		length, rest, found := strings.Cut(s, ":")
		n, err := strconv.Atoi(length)
		if !found || err != nil || n < 0 || n >= len(rest) || rest[n] != ',' {
			return nil, false
		}
		parts = append(parts, rest[:n])
		s = rest[n+1:]
	}
	return parts, len(parts) > 0
}
