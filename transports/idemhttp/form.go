package idemhttp

import (
	"bytes"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// field is a field of a form or a query, or a part of a multipart body.
type field struct {
	name    string
	header  string // what precedes the content, in a canonical form
	content string
}

// sortFields sorts fields by name, and keeps the order of those with the same name. It also keeps
// the order within a list such as items[][id], items[][count], which PHP and Rails rely on.
func sortFields(fields []field) {
	slices.SortStableFunc(fields, func(a, b field) int {
		listA, _, _ := strings.Cut(a.name, "[]")
		listB, _, _ := strings.Cut(b.name, "[]")
		return strings.Compare(listA, listB)
	})
}

// maxFields limits the work for one request. Larger forms are compared byte by byte.
const maxFields = 10000

// canonicalFields sorts and escapes the fields of a query or a URL-encoded form in a uniform way.
// It returns the text unchanged if servers could disagree about its fields.
func canonicalFields(text string) string {
	if text == "" || strings.Contains(text, ";") || strings.Count(text, "&") >= maxFields {
		return text
	}

	var fields []field
	for pair := range strings.SplitSeq(text, "&") {
		name, value, hasValue := strings.Cut(pair, "=")
		name, nameErr := url.QueryUnescape(name)
		value, valueErr := url.QueryUnescape(value)
		if nameErr != nil || valueErr != nil {
			return text
		}
		f := field{name: name, header: url.QueryEscape(name), content: url.QueryEscape(value)}
		if hasValue {
			f.header += "="
		}
		fields = append(fields, f)
	}
	sortFields(fields)

	pairs := make([]string, 0, len(fields))
	for _, f := range fields {
		pairs = append(pairs, f.header+f.content)
	}
	return strings.Join(pairs, "&")
}

// partsOf returns the parts of a multipart body; those of a form are sorted. ok is false if the
// body has another type, is malformed, or lacks its final boundary.
func partsOf(h http.Header, body []byte) (parts []field, ok bool) {
	kind, params, err := mime.ParseMediaType(h.Get("Content-Type"))
	if err != nil || !strings.HasPrefix(kind, "multipart/") || !bytes.Contains(body, []byte("--"+params["boundary"]+"--")) {
		return nil, false
	}

	reader := multipart.NewReader(bytes.NewReader(body), params["boundary"])
	for len(parts) < maxFields {
		part, err := reader.NextRawPart()
		if err == io.EOF { //nolint:errorlint // a wrapped io.EOF means that the body ends early
			if kind == "multipart/form-data" {
				sortFields(parts)
			}
			return parts, true
		}
		if err != nil {
			break
		}
		content, err := io.ReadAll(part)
		if err != nil {
			break
		}
		parts = append(parts, field{name: part.FormName(), header: url.Values(part.Header).Encode(), content: string(content)})
	}
	return nil, false
}
