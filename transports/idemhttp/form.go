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

// formField is a field of a form or a query, or a part of a multipart body.
type formField struct {
	name    string
	header  []byte // what precedes the content: the name of a field as it was sent, or the headers of a part in a canonical form
	content []byte // nil for a field without an equals sign
}

// sortFields sorts fields by name, and keeps the order of those with the same name. It also keeps
// the order within a list such as items[][id], items[][count], which PHP and Rails rely on.
func sortFields(fields []formField) {
	slices.SortStableFunc(fields, func(a, b formField) int {
		listA, _, _ := strings.Cut(a.name, "[]")
		listB, _, _ := strings.Cut(b.name, "[]")
		return strings.Compare(listA, listB)
	})
}

// maxFields limits the work for one request. Larger forms are compared byte by byte.
const maxFields = 10000

// parseSortedFields returns the sorted fields of a query or a URL-encoded form. ok is false if there are none, or
// if servers could disagree about them.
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

// appendFields appends fields to dst as a query string, escaped as [url.QueryEscape] does it.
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

// queryEscapeTable has the spelling of each byte in a query.
var queryEscapeTable = func() (all [256]string) {
	for c := range all {
		all[c] = url.QueryEscape(string([]byte{byte(c)}))
	}
	return all
}()

// forEachUnescapedByte calls use for each byte that [url.QueryUnescape] would return, without a copy of the
// text. It reports whether the text is valid.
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

// parseMultipart returns the parts of a multipart body. The parts of multipart/form-data are sorted by name. ok is false if the
// body is not a complete, valid multipart body; see readParts.
func parseMultipart(h http.Header, body []byte) (parts []formField, ok bool) {
	var contents bytes.Buffer // of all parts
	kind, ok := readParts(h, body, func(part *multipart.Part) error {
		if len(parts) == 0 {
			contents = *bytes.NewBuffer(make([]byte, 0, len(body)+bytes.MinRead)) // with this room, ReadFrom does not grow it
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

// readParts calls read for each part of a multipart body, and returns the type of the body. ok is false if the
// body has another type, is malformed, or lacks its final boundary.
func readParts(h http.Header, body []byte, read func(*multipart.Part) error) (kind string, ok bool) {
	kind, params, err := mime.ParseMediaType(h.Get("Content-Type"))
	if err != nil || !strings.HasPrefix(kind, "multipart/") || !bytes.Contains(body, []byte("--"+params["boundary"]+"--")) {
		return "", false
	}

	reader := multipart.NewReader(bytes.NewReader(body), params["boundary"])
	for range maxFields {
		part, err := reader.NextRawPart()
		if err == io.EOF { // a wrapped io.EOF means that the body ends early
			return kind, true
		}
		if err != nil || read(part) != nil {
			break
		}
	}
	return "", false
}
