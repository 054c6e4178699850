package admin

import (
	"regexp"
	"strings"

	"github.com/idem-go/idem/internal/format/identity"
)

// omitted stands for the part of an error that differs from call to call.
const omitted = "…"

// quoted matches the result of [strconv.Quote].
const quoted = `"(?:[^"\\]|\\.)*"`

var (
	// idemsFraming matches what idem puts around a step's error. It calls that step's outcome unknown even while the call
	// is pending.
	idemsFraming = regexp.MustCompile(`idem: [^":]*` + quoted + `…?: (?:the outcome is unknown: )?|; retry in \S+$`)

	localPortPattern = regexp.MustCompile(`:\d+->`)
)

// withoutKeys returns the part of a call's error that other calls with the same cause share.
func withoutKeys(message, key string) string {
	message = idemsFraming.ReplaceAllString(message, "")
	message = uuidPattern.ReplaceAllString(message, omitted) // as from StepKey
	message = localPortPattern.ReplaceAllString(message, ":"+omitted+"->")
	parts, _ := identity.SplitParts(key)
	for _, part := range append([]string{key}, parts...) {
		message = withoutWord(message, part)
	}
	return message
}

// withoutWord leaves a word that's part of a longer one, so that the key "3" doesn't change a 503.
func withoutWord(text, word string) string {
	if word == "" {
		return text
	}
	var kept strings.Builder
	for {
		before, after, found := strings.Cut(text, word)
		kept.WriteString(before)
		switch sofar := kept.String(); {
		case !found:
			return sofar
		case sofar != "" && isAlphanumeric(sofar[len(sofar)-1]), after != "" && isAlphanumeric(after[0]):
			kept.WriteString(word)
		default:
			kept.WriteString(omitted)
		}
		text = after
	}
}

func isAlphanumeric(c byte) bool {
	return '0' <= c && c <= '9' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z'
}
