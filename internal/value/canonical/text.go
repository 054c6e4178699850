package canonical

import (
	"bytes"
	"errors"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

var errInvalidUTF8 = errors.New("the document contains invalid UTF-8")

// HidesText reports whether a document that [encoding/json.Marshal] has written contains text that
// was not valid UTF-8. Marshal replaces such bytes by the escape sequence \ufffd, but writes a
// valid character U+FFFD unescaped.
func HidesText(doc []byte) bool { return nextReplacement(doc, 0) >= 0 }

// nextReplacement returns the position of the first escape sequence \ufffd at i or later, or -1.
func nextReplacement(doc []byte, i int) int {
	for {
		distance := bytes.IndexByte(doc[i:], '\\')
		if distance < 0 {
			return -1
		}
		if i += distance; bytes.HasPrefix(doc[i:], []byte(`\ufffd`)) {
			return i
		}
		i += 2 // a valid document does not end within an escape sequence
	}
}

// stringEnd returns the position after the string at i, and whether it contains an escape sequence.
func (w *writer) stringEnd(i int) (end int, escaped bool) {
	doc := w.doc
	for i++; doc[i] != '"'; i++ {
		if doc[i] == '\\' {
			escaped = true
			i++
		}
	}
	return i + 1, escaped
}

// text returns the characters of the string at i, and the position after it.
func (w *writer) text(i int) (text []byte, end int, err error) {
	end, escaped := w.stringEnd(i)
	text = w.doc[i+1 : end-1]
	if escaped {
		text, err = unescape(text)
	}
	return text, end, err
}

func unescape(text []byte) ([]byte, error) {
	plain := make([]byte, 0, len(text))
	for len(text) > 0 {
		i := bytes.IndexByte(text, '\\')
		if i < 0 {
			return append(plain, text...), nil
		}
		plain = append(plain, text[:i]...)
		char := text[i+1]
		text = text[i+2:]
		switch char {
		case 'b':
			char = '\b'
		case 'f':
			char = '\f'
		case 'n':
			char = '\n'
		case 'r':
			char = '\r'
		case 't':
			char = '\t'
		case 'u':
			r := decodeHexEscape(text)
			text = text[4:]
			if utf16.IsSurrogate(r) {
				if !bytes.HasPrefix(text, []byte(`\u`)) {
					return nil, errInvalidUTF8
				}
				if r = utf16.DecodeRune(r, decodeHexEscape(text[2:])); r == utf8.RuneError {
					return nil, errInvalidUTF8
				}
				text = text[6:]
			}
			plain = utf8.AppendRune(plain, r)
			continue
		}
		plain = append(plain, char)
	}
	return plain, nil
}

// decodeHexEscape decodes the four digits of an escape sequence. The document is valid, so all four
// are present.
func decodeHexEscape(digits []byte) rune {
	n, _ := strconv.ParseUint(string(digits[:4]), 16, 16)
	return rune(n)
}

// appendString appends the canonical form of a string.
func appendString(dst, s []byte) []byte {
	dst = append(dst, '"')
	dst = appendInt(dst, len(s))
	dst = append(dst, ':')
	dst = append(dst, s...)
	return append(dst, '"')
}
