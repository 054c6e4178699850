package idemhttp

import (
	"bytes"
	"encoding/binary"
	"net/http"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/canonical"
)

// FingerprintFunc returns the fingerprint of a request. If it returns nil, the request is
// not compared: if its key already has a response, the client gets that response, even if
// the first request was different.
type FingerprintFunc func(r *http.Request, body []byte) ([]byte, error)

// QueryAndBody is a [FingerprintFunc] that compares the query and the body. JSON is compared by
// value, queries and forms by their fields, and multipart bodies by their parts. The order of
// fields with different names does not matter. Other bodies are compared byte by byte.
func QueryAndBody(r *http.Request, body []byte) ([]byte, error) {
	_, query := target(r)
	return queryAndBody(r.Header, query, body), nil
}

func queryAndBody(h http.Header, query string, body []byte) []byte {
	query = canonicalFields(query)

	switch {
	case isJSON(h):
	case h.Get("Content-Encoding") != "":
		body = withoutTimestamp(body)
	case isForm(h):
		if !bytes.ContainsAny(body, "\"<{\n") { // curl -d labels every document as a form
			body = []byte(canonicalFields(string(body)))
		}
	default:
		if parts, ok := partsOf(h, body); ok {
			form := appendPart(appendPart(nil, query), "multipart")
			for _, p := range parts {
				form = appendPart(appendPart(form, p.header), p.content)
			}
			return form
		}
	}
	return encodeRequest(h, query, body)
}

// encodeRequest returns the fingerprint of a query and a body. Only JSON is brought into a
// canonical form.
func encodeRequest(h http.Header, query string, body []byte) []byte {
	form := make([]byte, 0, len(query)+len(body)*3/2+32)
	form = appendPart(form, query)
	if isJSON(h) {
		if all, err := canonical.Append(appendPart(form, "json"), body); err == nil {
			return all
		}
	}
	return append(appendPart(form, "bytes"), body...)
}

func appendPart(dst []byte, part string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(part))), part...)
}

// withoutTimestamp clears the time of compression in a gzip header (RFC 1952), which some clients
// set anew for each try.
func withoutTimestamp(body []byte) []byte {
	if len(body) < 8 || !bytes.HasPrefix(body, []byte("\x1f\x8b\x08")) {
		return body
	}
	body = bytes.Clone(body)
	clear(body[4:8])
	return body
}

// appendFingerprint appends the options that compare the request with the first one of its key.
func (c *config) appendFingerprint(opts []idem.ExecuteOption, r *http.Request, scope *pathScope, query string) ([]idem.ExecuteOption, error) {
	body := bodyOf(r)
	if c.fingerprint != nil {
		fingerprint, err := c.fingerprint(r, body)
		if fingerprint != nil {
			opts = append(opts, idem.WithFingerprintBytes(fingerprint))
		}
		return opts, err
	}

	fingerprint := queryAndBody(r.Header, query, body)
	if scope.route != "" { // no query contains a space, so the route cannot be mistaken for one
		return append(opts, idem.WithFingerprintBytes(append(appendPart(nil, scope.route), fingerprint...))), nil
	}
	opts = append(opts, idem.WithFingerprintBytes(fingerprint))

	// Earlier versions compared queries, forms and multipart bodies byte by byte.
	if query != "" || !isJSON(r.Header) {
		opts = append(opts, idem.WithFormerFingerprint(func() idem.ExecuteOption {
			return idem.WithFingerprintBytes(encodeRequest(r.Header, query, body))
		}))
	}
	return opts, nil
}
