package canonical

import (
	"encoding/binary"
	"math/bits"
	"strings"
	"unicode/utf8"
)

// encoder checks a document and writes its canonical form in a single pass, because a large request
// would otherwise spend most of its time here. It writes an object's members as they come, and then
// reorders them (see reorder.go).
//
// Each method takes the position of a value in doc, and returns the position after it.
type encoder struct {
	doc, dst []byte

	members   []member // of all the objects that are still open
	postponed []postponedObject
	scratch   [maxReorderedInPlace]byte
}

func (e *encoder) document() error {
	if !utf8.Valid(e.doc) {
		return errInvalidUTF8
	}
	start := len(e.dst)
	end, err := e.value(e.space(0), maxDepth)
	if err != nil {
		return err
	}
	if e.space(end) != len(e.doc) {
		return errSyntax
	}
	e.reorderPostponed(start)
	return nil
}

// at returns the byte at i. Past the end, it returns 0, which JSON never contains.
func (e *encoder) at(i int) byte {
	if uint(i) < uint(len(e.doc)) { // this form needs no second bounds check
		return e.doc[i]
	}
	return 0
}

func (e *encoder) space(i int) int {
	for {
		if c := e.at(i); c > ' ' || c != ' ' && c != '\n' && c != '\t' && c != '\r' {
			return i
		}
		i++
	}
}

// value writes a value that may nest the given number of levels deep.
func (e *encoder) value(i, levels int) (end int, err error) {
	switch c := e.at(i); {
	case c == '"':
		end, _, err = e.string(i)
		return end, err
	case c == '-' || isDigit(c):
		return e.number(i)
	case c != '{' && c != '[':
		return e.word(i)
	case levels == 0:
		return 0, errTooDeep
	case c == '{':
		return e.object(i, levels-1)
	}
	return e.array(i, levels-1)
}

func (e *encoder) word(i int) (int, error) {
	for _, word := range [...]string{"true", "false", "null"} {
		if end := i + len(word); end <= len(e.doc) && string(e.doc[i:end]) == word {
			e.dst = append(e.dst, word...)
			return end, nil
		}
	}
	return 0, errSyntax
}

func (e *encoder) array(i, levels int) (_ int, err error) {
	e.dst = append(e.dst, '[')
	i = e.space(i + 1)
	for more := e.at(i) != ']'; more; {
		if i, err = e.value(i, levels); err != nil {
			return 0, err
		}
		i, more = e.comma(i)
	}
	return e.closeContainer(i, ']')
}

func (e *encoder) object(i, levels int) (_ int, err error) {
	e.dst = append(e.dst, '{')
	first := len(e.members)
	i = e.space(i + 1)
	for more := e.at(i) != '}'; more; {
		if e.at(i) != '"' {
			return 0, errSyntax
		}
		m := member{start: len(e.dst)}
		var name []byte
		if i, name, err = e.string(i); err != nil {
			return 0, err
		}
		m.initials = initialsOf(name)

		if i = e.space(i); e.at(i) != ':' {
			return 0, errSyntax
		}
		e.dst = append(e.dst, ':')
		if i, err = e.value(e.space(i+1), levels); err != nil {
			return 0, err
		}
		m.end = len(e.dst)
		if e.members == nil {
			e.members = make([]member, 0, usualMembers)
		}
		e.members = append(e.members, m)
		i, more = e.comma(i)
	}

	if err := e.sortMembers(e.members[first:]); err != nil {
		return 0, err
	}
	e.members = e.members[:first]
	return e.closeContainer(i, '}')
}

// comma skips the space after a value, and reports whether a comma announces another one.
func (e *encoder) comma(i int) (next int, more bool) {
	if i = e.space(i); e.at(i) != ',' {
		return i, false
	}
	e.dst = append(e.dst, ',')
	return e.space(i + 1), true
}

func (e *encoder) closeContainer(i int, bracket byte) (int, error) {
	if e.at(i) != bracket {
		return 0, errSyntax
	}
	e.dst = append(e.dst, bracket)
	return i + 1, nil
}

// string also returns the string's text.
func (e *encoder) string(i int) (end int, text []byte, err error) {
	start, escaped := i+1, false
	for i = plainTextEnd(e.doc, start); e.at(i) != '"'; i = plainTextEnd(e.doc, i) {
		size := escapeSize(e.doc[i:])
		if size == 0 {
			return 0, nil, errSyntax
		}
		i += size
		escaped = true
	}

	text = e.doc[start:i]
	if escaped {
		if text, err = unescape(text); err != nil {
			return 0, nil, err
		}
	}
	e.dst = appendString(e.dst, text)
	return i + 1, text, nil
}

// plainTextEnd returns the position of the first quote, backslash, or control character at i or later,
// or the length of doc. It tests eight bytes at a time.
func plainTextEnd(doc []byte, i int) int {
	const ones, highBits = 0x0101010101010101, 0x8080808080808080
	for ; i+8 <= len(doc); i += 8 {
		// Subtracting sets the high bit of an ASCII byte that's too small. Its borrow can only flag
		// later bytes.
		word := binary.LittleEndian.Uint64(doc[i:])
		quotes, backslashes := word^('"'*ones), word^('\\'*ones)
		if found := ((word - ' '*ones) | (quotes - ones) | (backslashes - ones)) &^ word & highBits; found != 0 {
			return i + bits.TrailingZeros64(found)/8
		}
	}
	for i < len(doc) && doc[i] >= ' ' && doc[i] != '"' && doc[i] != '\\' {
		i++
	}
	return i
}

// escapeSize returns the length of the escape sequence that text begins with, or 0 if there is none.
func escapeSize(text []byte) int {
	switch {
	case len(text) < 2 || text[0] != '\\':
		return 0
	case strings.IndexByte(`"\/bfnrt`, text[1]) >= 0:
		return 2
	case text[1] != 'u' || len(text) < len(`\u0000`):
		return 0
	}
	for _, c := range text[2:6] {
		if letter := c | 0x20; !isDigit(c) && (letter < 'a' || letter > 'f') {
			return 0
		}
	}
	return len(`\u0000`)
}

func (e *encoder) number(start int) (end int, err error) {
	wholeStart := start
	if e.at(start) == '-' {
		wholeStart++
	}
	wholeEnd := e.digits(wholeStart)
	if wholeEnd == wholeStart || e.at(wholeStart) == '0' && wholeEnd > wholeStart+1 {
		return 0, errSyntax
	}

	end = wholeEnd
	var fraction []byte
	if e.at(end) == '.' {
		end = e.digits(wholeEnd + 1)
		if fraction = e.doc[wholeEnd+1 : end]; len(fraction) == 0 {
			return 0, errSyntax
		}
	}

	hasExponent := e.at(end)|0x20 == 'e'
	if hasExponent {
		exponent := end + 1
		if sign := e.at(exponent); sign == '+' || sign == '-' {
			exponent++
		}
		if end = e.digits(exponent); end == exponent {
			return 0, errSyntax
		}
	}
	if hasExponent || e.at(wholeStart) == '0' {
		e.dst, err = appendNumber(e.dst, string(e.doc[start:end]))
		return end, err
	}
	e.dst = appendDecimal(e.dst, e.doc[start:wholeEnd], fraction)
	return end, nil
}

func (e *encoder) digits(i int) int {
	for isDigit(e.at(i)) {
		i++
	}
	return i
}

func isDigit(c byte) bool { return c-'0' <= 9 }
