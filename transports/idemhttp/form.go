package idemhttp

import (
	"bytes"
	"encoding/hex"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// formField is a query parameter, a form field, or one part of a multipart body.
type formField struct {
	name    string
	header  []byte // a field's name as it was sent, or a part's normalized headers
	content []byte // nil for a field without an equals sign
}

// sortFields sorts fields by name, so that a retry matches even if its client sends them in another
// order. Fields with the same name keep their order, as do those of a list such as items[][id] and
// items[][count], because PHP and Rails rely on it.
func sortFields(fields []formField) {
	slices.SortStableFunc(fields, func(a, b formField) int {
		listA, _, _ := strings.Cut(a.name, "[]")
		listB, _, _ := strings.Cut(b.name, "[]")
		return strings.Compare(listA, listB)
	})
}

// maxFields limits the work that one request can cause. Larger forms are compared byte for byte.
const maxFields = 10000

// parseSortedFields splits a query or URL-encoded form into sorted fields. ok is false if text is
// empty, has too many fields, or contains something that servers parse differently, such as a
// semicolon or a bad escape.
func parseSortedFields(text []byte) (fields []formField, ok bool) {
	count := bytes.Count(text, []byte("&")) + 1
	if len(text) == 0 || bytes.Contains(text, []byte(";")) || count > maxFields {
		return nil, false
	}

	fields = make([]formField, 0, count)
	for pair := range bytes.SplitSeq(text, []byte("&")) {
		sent, value, _ := bytes.Cut(pair, []byte("="))
		var name strings.Builder
		name.Grow(len(sent))
		if !forEachUnescapedByte(sent, func(c byte) { name.WriteByte(c) }) || !forEachUnescapedByte(value, func(byte) {}) {
			return nil, false
		}
		fields = append(fields, formField{name: name.String(), header: sent, content: value})
	}
	sortFields(fields)
	return fields, true
}

// appendFields appends fields as a query string with uniform escaping, so that "a%20b" and "a+b"
// have the same fingerprint.
func appendFields(dst []byte, fields []formField) []byte {
	size := 0
	count := func(c byte) { size += len(queryEscapeTable[c]) }
	for _, f := range fields {
		forEachUnescapedByte(f.header, count)
		forEachUnescapedByte(f.content, count)
	}
	dst = copyWithSpareCapacity(dst, size+2*len(fields))

	write := func(c byte) { dst = append(dst, queryEscapeTable[c]...) }
	for i, f := range fields {
		if i > 0 {
			dst = append(dst, '&')
		}
		forEachUnescapedByte(f.header, write)
		if f.content != nil {
			dst = append(dst, '=')
			forEachUnescapedByte(f.content, write)
		}
	}
	return dst
}

// queryEscapeTable holds the result of [url.QueryEscape] for each byte.
var queryEscapeTable = func() (all [256]string) {
	for c := range all {
		all[c] = url.QueryEscape(string([]byte{byte(c)}))
	}
	return all
}()

// forEachUnescapedByte decodes text as [url.QueryUnescape] does, but passes each byte to use
// instead of allocating a copy. It returns false at an invalid escape.
func forEachUnescapedByte(text []byte, use func(c byte)) bool {
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '+':
			use(' ')
		case '%':
			var c [1]byte
			if n, _ := hex.Decode(c[:], text[i+1:min(i+3, len(text))]); n == 0 {
				return false
			}
			use(c[0])
			i += 2
		default:
			use(text[i])
		}
	}
	return true
}

// parseMultipart splits a multipart body into its parts, so that the fingerprint can omit the
// boundary, which clients choose at random. It sorts the parts only if the body is a form. ok is
// false unless the body is complete and valid.
func parseMultipart(h http.Header, body []byte) (parts []formField, ok bool) {
	var contents bytes.Buffer // shared by all parts
	kind, ok := readParts(h, body, func(part *multipart.Part) error {
		if len(parts) == 0 {
			contents = *bytes.NewBuffer(make([]byte, 0, len(body)+bytes.MinRead)) // large enough that ReadFrom never reallocates
		}
		start := contents.Len()
		_, err := contents.ReadFrom(part)
		parts = append(parts, formField{name: part.FormName(), header: []byte(url.Values(part.Header).Encode()), content: contents.Bytes()[start:]})
		return err
	})
	if kind == "multipart/form-data" {
		sortFields(parts)
	}
	return parts, ok
}

// readParts calls read for each part of a multipart body, and returns the body's media type. ok is
// false if the body isn't multipart, is malformed, or lacks its final boundary.
func readParts(h http.Header, body []byte, read func(*multipart.Part) error) (kind string, ok bool) {
	kind, params, err := mime.ParseMediaType(h.Get("Content-Type"))
	if err != nil || !strings.HasPrefix(kind, "multipart/") || !bytes.Contains(body, []byte("--"+params["boundary"]+"--")) {
		return "", false
	}

	reader := multipart.NewReader(bytes.NewReader(body), params["boundary"])
	for range maxFields {
		part, err := reader.NextRawPart()
		// Don't use errors.Is here, because a wrapped io.EOF means that the body was truncated.
		if err == io.EOF {
			return kind, true
		}
		if err != nil || read(part) != nil {
			break
		}
	}
	return "", false
}
