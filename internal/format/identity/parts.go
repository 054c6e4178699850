package identity

import (
	"strconv"
	"strings"
)

// JoinParts has the same result as calling [AppendPart] for each part, which would copy all the
// earlier parts each time.
func JoinParts(parts ...string) string {
	var few [256]byte // avoids an allocation for most keys
	joined := few[:0]
	for _, part := range parts {
		joined = strconv.AppendInt(joined, int64(len(part)), 10)
		joined = append(joined, ':')
		joined = append(joined, part...)
		joined = append(joined, ',')
	}
	return string(joined)
}

// SplitParts returns the parts that [AppendPart] joined. ok is false if s isn't a list of one or
// more parts.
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
