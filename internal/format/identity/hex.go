package identity

import (
	"encoding/hex"
	"strings"
	"unicode/utf8"
)

// hexPrefix starts the hexadecimal form of a key or scope, which operators see and type. That form
// is never stored.
const hexPrefix = "hex:"

// NeedsHex reports whether a key or scope is shown in hexadecimal: JSON can't hold it because it
// isn't UTF-8, a command line can't hold it because it contains a zero byte, or it would be
// mistaken for the hexadecimal form of another one.
func NeedsHex(name string) bool {
	return !utf8.ValidString(name) || strings.Contains(name, "\x00") || DecodeHex(name) != name
}

// EncodeHex returns the hexadecimal form of a key or scope if it needs one, and otherwise the name
// itself. Different names never have the same result.
func EncodeHex(name string) string {
	if !NeedsHex(name) {
		return name
	}
	return hexPrefix + hex.EncodeToString([]byte(name))
}

// DecodeHex reverses [EncodeHex]. It returns text unchanged unless it's a hexadecimal form.
func DecodeHex(text string) string {
	digits, found := strings.CutPrefix(text, hexPrefix)
	if !found {
		return text
	}
	name, err := hex.DecodeString(digits)
	if err != nil || len(name) == 0 {
		return text
	}
	return string(name)
}
