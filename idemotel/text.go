package idemotel

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"go.opentelemetry.io/otel/attribute"
)

// textKey is the key of an attribute whose value is a string.
type textKey attribute.Key

// String creates an attribute from value, which doesn't have to be valid UTF-8.
func (k textKey) String(value string) attribute.KeyValue {
	return attribute.Key(k).String(escapeInvalidUTF8(value))
}

// escapeInvalidUTF8 replaces each byte that isn't part of a UTF-8 character with an escape
// sequence, such as \xfc. One such byte can make an OTLP exporter drop its whole batch.
func escapeInvalidUTF8(text string) string {
	if utf8.ValidString(text) {
		return text
	}

	var escaped strings.Builder
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		if r == utf8.RuneError && size == 1 {
			fmt.Fprintf(&escaped, `\x%02x`, text[0])
		} else {
			escaped.WriteRune(r)
		}
		text = text[size:]
	}
	return escaped.String()
}
