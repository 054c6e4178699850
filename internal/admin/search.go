package admin

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// pastedWithKey holds the characters that often surround a key copied from a ticket or a log.
const pastedWithKey = " \t\r\n\u00a0\"'`“”‘’"

// minKeptOfPart is how many bytes of a key's part a shortened ID must have kept for a search to
// recognize that part.
const minKeptOfPart = 32

// isSimilarKey reports whether typed, without surrounding spaces or quotes, is the stored ID or one
// part of an idem.JoinKey. The ID's own surrounding spaces are ignored too, because no one sees them,
// and so is a JoinKey's last comma, which looks like punctuation. typed may have the escapes that
// [Printable] adds.
func isSimilarKey(id, typed string) bool {
	typed = strings.Trim(typed, pastedWithKey)
	return resembles(id, typed) || strings.Contains(typed, `\`) && (Printable(id) == typed || resembles(id, unescape(typed)))
}

var uuidPattern = regexp.MustCompile(`(?i)[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}`)

// withOtherCaseOfUUIDs writes the key's lowercase UUIDs in uppercase and its others in lowercase, because
// a client, such as an iPhone, often sends one form while a log or database shows the other.
func withOtherCaseOfUUIDs(key string) string {
	return uuidPattern.ReplaceAllStringFunc(key, func(uuid string) string {
		if lower := strings.ToLower(uuid); lower != uuid {
			return lower
		}
		return strings.ToUpper(uuid)
	})
}

// LongKeyHint explains why a search can miss a key.
const LongKeyHint = "Only the beginning of a key over 255 bytes is stored, so search for such a key by its first part, or as a whole."

// unescape reverses [Printable], or returns "" if text has a backslash that doesn't begin an escape.
func unescape(text string) string {
	text, _ = strconv.Unquote(`"` + strings.ReplaceAll(text, `"`, `\"`) + `"`)
	return text
}

func resembles(id, typed string) bool {
	if typed == "" || !strings.Contains(id, typed[:min(len(typed), minKeptOfPart)]) {
		return false
	}
	if strings.TrimSpace(id) == StoredID(typed) || id == StoredID(typed+",") {
		return true
	}
	if isShortened(id) {
		return hasPart(keptOf(id), typed, true)
	}
	return hasPart(id, typed, false)
}

// hasPart reports whether key is a joined key with this part, at any depth. Where a shortened ID cuts
// a part off, the part's length and what's left of it have to do.
func hasPart(key, part string, isCut bool) bool {
	found := false
	for rest := key; rest != ""; {
		length, text, _ := strings.Cut(rest, ":")
		n, err := strconv.Atoi(length)
		switch {
		case err != nil || n < 0:
			return false
		case n >= len(text):
			isStartOfPart := n == len(part) && len(text) >= min(n, minKeptOfPart) && strings.HasPrefix(part, text)
			return isCut && (found || isStartOfPart || hasPart(text, part, true))
		case text[n] != ',':
			return false
		}
		found = found || text[:n] == part || hasPart(text[:n], part, false)
		rest = text[n+1:]
	}
	return found
}

// ParseTime reads a time as an operator would type it, or a duration such as 3h or 2d, which means
// that long ago. A time without a zone is in UTC, as the tools show it. It returns the zero time for "".
func ParseTime(text string) (time.Time, error) {
	text = strings.TrimSpace(text)
	if text == "" {
		return time.Time{}, nil
	}
	if ago, ok := parseAge(text); ok {
		return time.Now().Add(-ago), nil
	}
	written := strings.Replace(strings.TrimSuffix(text, " UTC"), " ", "T", 1)
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly} {
		if t, err := time.Parse(layout, written); err == nil {
			return t, nil
		}
	}
	return time.Time{}, fmt.Errorf(`invalid time %q; write it in UTC as "2026-12-18 09:00", or as a duration such as 3h or 2d for that long ago`, text)
}

var daysPattern = regexp.MustCompile(`^(\d{1,4})d`)

// parseAge reads a duration that isn't negative, and may begin with days, as in 2d or 1d12h.
func parseAge(text string) (age time.Duration, ok bool) {
	if m := daysPattern.FindStringSubmatch(text); m != nil {
		days, _ := strconv.Atoi(m[1])
		age = time.Duration(days) * 24 * time.Hour
		text = cmp.Or(text[len(m[0]):], "0")
	}
	rest, err := time.ParseDuration(text)
	return age + rest, err == nil && rest >= 0 && age+rest >= 0
}
