package canonical_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// This is the implementation with which releases up to 0acea4b2 computed their stored fingerprints, so
// never change what it does.

const maxDepth = 1000

var errRefused = errors.New("the document has no canonical form")

func releasedAppend(dst, data []byte) ([]byte, error) {
	w := writer{doc: data, dst: dst}
	if !json.Valid(data) || !w.measure(maxDepth) || !utf8.Valid(data) {
		return nil, errRefused
	}
	if _, _, err := w.value(w.space(0), 0); err != nil {
		return nil, err
	}
	return w.dst, nil
}

type writer struct {
	doc, dst []byte
	inner    []container // all objects and arrays, in the order in which they begin
	wide     []member    // the members of the open objects that have many; all such objects share this memory
}

type container struct {
	end   int // the position after its last byte
	after int // the index in writer.inner of the next container that is not inside it
}

func (w *writer) measure(levels int) bool {
	w.inner = make([]container, 0, min(countOpeningBrackets(w.doc), len(w.doc)/2+1))
	var few [8]int // avoids an allocation for most documents
	open := few[:0]
	for i := 0; i < len(w.doc); i++ {
		switch w.doc[i] {
		case '"':
			end, _ := w.stringEnd(i)
			i = end - 1
		case '{', '[':
			if open = append(open, len(w.inner)); len(open) > levels {
				return false
			}
			w.inner = append(w.inner, container{})
		case '}', ']':
			w.inner[open[len(open)-1]] = container{end: i + 1, after: len(w.inner)}
			open = open[:len(open)-1]
		}
	}
	return true
}

func countOpeningBrackets(data []byte) int {
	return bytes.Count(data, []byte{'{'}) + bytes.Count(data, []byte{'['})
}

func (w *writer) value(i, n int) (end, next int, err error) {
	switch w.doc[i] {
	case '{':
		err = w.object(i, n)
		return w.inner[n].end, w.inner[n].after, err
	case '[':
		err = w.array(i, n)
		return w.inner[n].end, w.inner[n].after, err
	case '"':
		text, end, err := w.text(i)
		w.string(text)
		return end, n, err
	case 't', 'f', 'n':
		end = w.plainEnd(i)
		w.dst = append(w.dst, w.doc[i:end]...)
	default:
		end = w.plainEnd(i)
		w.dst, err = appendNumber(w.dst, string(w.doc[i:end]))
	}
	return end, n, err
}

func (w *writer) array(i, n int) error {
	end := w.inner[n].end - 1
	n++
	w.dst = append(w.dst, '[')
	for i = w.space(i + 1); i < end; {
		var err error
		if i, n, err = w.value(i, n); err != nil {
			return err
		}
		if i = w.space(i); i < end { // a comma
			w.dst = append(w.dst, ',')
			i = w.space(i + 1)
		}
	}
	w.dst = append(w.dst, ']')
	return nil
}

type member struct {
	name  []byte
	value int // the position of its value
	inner int // the index of the first container in its value
}

func compareNames(a, b member) int {
	if len(a.name) > 0 && len(b.name) > 0 && a.name[0] != b.name[0] {
		return int(a.name[0]) - int(b.name[0])
	}
	return bytes.Compare(a.name, b.name)
}

func (w *writer) object(i, n int) error {
	var few [8]member // avoids an allocation for most objects
	members, count, err := w.members(few[:0], i, n)
	if count > len(few) {
		used := len(w.wide)
		defer func() { w.wide = w.wide[:used] }()
		w.wide = slices.Grow(w.wide, count)[:used+count]
		members, _, err = w.members(w.wide[used:used], i, n)
	}
	if err != nil {
		return err
	}
	slices.SortFunc(members, compareNames)
	w.dst = append(w.dst, '{')
	for i, m := range members {
		if i > 0 {
			if bytes.Equal(m.name, members[i-1].name) {
				return fmt.Errorf("duplicate member %q", m.name)
			}
			w.dst = append(w.dst, ',')
		}
		w.string(m.name)
		w.dst = append(w.dst, ':')
		if _, _, err := w.value(m.value, m.inner); err != nil {
			return err
		}
	}
	w.dst = append(w.dst, '}')
	return nil
}

func (w *writer) members(members []member, i, n int) (_ []member, count int, _ error) {
	end := w.inner[n].end - 1
	n++
	for i = w.space(i + 1); i < end; {
		name, at, err := w.text(i)
		if err != nil {
			return nil, 0, err
		}
		i = w.space(w.space(at) + 1) // after the colon
		count++
		if count <= cap(members) {
			members = append(members, member{name, i, n})
		}
		i, n = w.skip(i, n)
		if i = w.space(i); i < end { // a comma
			i = w.space(i + 1)
		}
	}
	return members, count, nil
}

func (w *writer) skip(i, n int) (end, next int) {
	switch w.doc[i] {
	case '{', '[':
		return w.inner[n].end, w.inner[n].after
	case '"':
		end, _ = w.stringEnd(i)
		return end, n
	}
	return w.plainEnd(i), n
}

func (w *writer) space(i int) int {
	for i < len(w.doc) && w.doc[i] <= ' ' { // a valid document has no other control characters
		i++
	}
	return i
}

func (w *writer) plainEnd(i int) int {
	for i < len(w.doc) && (w.doc[i] >= '0' && w.doc[i] <= '9' || w.doc[i]|0x20 >= 'a' && w.doc[i]|0x20 <= 'z' ||
		w.doc[i] == '-' || w.doc[i] == '+' || w.doc[i] == '.') {
		i++
	}
	return i
}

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
					return nil, errRefused
				}
				if r = utf16.DecodeRune(r, decodeHexEscape(text[2:])); r == utf8.RuneError {
					return nil, errRefused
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

func decodeHexEscape(digits []byte) rune {
	n, _ := strconv.ParseUint(string(digits[:4]), 16, 16)
	return rune(n)
}

func (w *writer) string(s []byte) {
	dst := w.dst
	dst = append(dst, '"')
	dst = appendInt(dst, len(s))
	dst = append(dst, ':')
	dst = append(dst, s...)
	dst = append(dst, '"')
	w.dst = dst
}

func appendNumber(dst []byte, text string) ([]byte, error) {
	if isPositiveInteger(text) { // the usual case
		digits := strings.TrimRight(text, "0")
		return appendScaled(dst, digits, len(text)-len(digits)), nil
	}

	mantissa, exponent := text, 0
	if i := strings.IndexAny(text, "eE"); i >= 0 {
		var err error
		if exponent, err = strconv.Atoi(text[i+1:]); err != nil || exponent > 1<<30 || exponent < -1<<30 {
			return nil, fmt.Errorf("the exponent of JSON number %.40q is out of range", strings.Clone(text)) // so text can stay on the stack
		}
		mantissa = text[:i]
	}
	sign := ""
	if rest, negative := strings.CutPrefix(mantissa, "-"); negative {
		sign, mantissa = "-", rest
	}
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits := strings.TrimLeft(whole+fraction, "0")
	exponent -= len(fraction)
	trimmed := strings.TrimRight(digits, "0")
	exponent += len(digits) - len(trimmed)
	if trimmed == "" {
		return append(dst, "0e0"...), nil
	}
	return appendScaled(append(dst, sign...), trimmed, exponent), nil
}

func isPositiveInteger(number string) bool {
	for i := range len(number) {
		if number[i] < '0' || number[i] > '9' {
			return false
		}
	}
	return number != "0"
}

func appendScaled(dst []byte, digits string, exponent int) []byte {
	dst = append(dst, digits...)
	dst = append(dst, 'e')
	return appendInt(dst, exponent)
}

func appendInt(dst []byte, n int) []byte {
	if n >= 0 && n <= 9 {
		return append(dst, '0'+byte(n))
	}
	return strconv.AppendInt(dst, int64(n), 10)
}
