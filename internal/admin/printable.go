package admin

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"

	"github.com/idem-go/idem/internal/format/identity"
)

// Printable escapes the invisible characters in s, such as ones that control a terminal or change
// the text direction. Keys need this because they come from untrusted clients.
func Printable(s string) string {
	s = strings.ToValidUTF8(s, "�")
	if !strings.ContainsFunc(s, isUnprintable) {
		return s
	}
	var b strings.Builder
	for _, r := range s {
		if isUnprintable(r) {
			quoted := strconv.QuoteRuneToASCII(r)
			b.WriteString(quoted[1 : len(quoted)-1])
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// PrintableName returns a key, scope, or operation as the console shows it.
func PrintableName(name string) string { return Printable(identity.EncodeHex(name)) }

func isUnprintable(r rune) bool { return !unicode.IsPrint(r) }

// PrintableLines is like [Printable], but keeps line breaks.
func PrintableLines(text string) string {
	all := strings.Split(text, "\n")
	for i, line := range all {
		all[i] = Printable(strings.TrimSuffix(line, "\r"))
	}
	return strings.Join(all, "\n")
}

// PrintableJSON is like [PrintableLines] for JSON. It uses JSON escape sequences, so the value
// stays the same.
func PrintableJSON(text string) string {
	var b strings.Builder
	for _, r := range text {
		if r == '\n' || !isUnprintable(r) {
			b.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&b, `\u%04x`, unit)
		}
	}
	return b.String()
}
