package idemhttp

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/format/identity"
)

// Earlier releases stored requests in the "first format," which differs in three ways. The scope
// held the route's pattern instead of its path, the fingerprint began with the method and path, and
// WithKey took precedence over the header.

// firstFormatRequestOption lets a retry find the record that an earlier release stored for the same
// request, so that an upgrade doesn't make it run again.
type firstFormatRequestOption struct {
	idem.ExecuteOption // always nil; embedded only to implement the interface

	config  *config
	request *http.Request // safe to use only before the handler runs

	// These are copied from the request, because the handler may be modifying it when the
	// fingerprint is computed.
	method          string
	path            string // escaped
	query           string
	contentType     string
	contentEncoding string
	body            []byte
	bodyWasReplaced bool // by the principal function
}

func (m *middleware) appendFirstFormatOptions(opts []idem.ExecuteOption, r *http.Request, body []byte, bodyWasReplaced bool) []idem.ExecuteOption {
	f := &firstFormatRequestOption{
		config: &m.config, request: r, method: strings.ToUpper(r.Method), path: r.URL.EscapedPath(), query: r.URL.RawQuery,
		contentType: firstHeaderValue(r.Header["Content-Type"]), contentEncoding: firstHeaderValue(r.Header["Content-Encoding"]),
		body: body, bodyWasReplaced: bodyWasReplaced,
	}
	return append(opts, f, idem.WithFormerFingerprint(f.fingerprint))
}

func (f *firstFormatRequestOption) fingerprint() idem.ExecuteOption {
	route := appendWithLength(appendWithLength(nil, f.method), f.path)
	header := http.Header{"Content-Type": {f.contentType}, "Content-Encoding": {f.contentEncoding}}
	body := f.body
	// Those releases found the key in the original body, but then took a replaced body for empty.
	if f.bodyWasReplaced {
		body = nil
	}
	return idem.WithFingerprintBytes(appendRawQueryAndBody(route, header, f.query, body))
}

// FirstFormatAddresses implements [former.FirstFormatOption].
func (f *firstFormatRequestOption) FirstFormatAddresses(present identity.Address) []identity.Address {
	former := replaceOutermostScope(present, routeScopeName(f.method, cmp.Or(f.request.Pattern, f.path)))
	addresses := []identity.Address{former}

	for _, keyOf := range f.config.keyFuncs {
		r := f.request.Clone(f.request.Context())
		r.Body = newBufferedBody(f.body)
		if key, err := keyOf(r); err == nil && key != "" && key != present.Key {
			addresses = append(addresses, identity.Address{Key: key, Scopes: former.Scopes})
		}
	}
	return addresses
}

// firstFormatRouteOption finds an earlier release's record from only a method and path. It's for
// [KeyOptions] and [StatusHandler], which don't have the original request.
type firstFormatRouteOption struct {
	idem.KeyOption // always nil; embedded only to implement the interface

	method string
	paths  []string
}

// FirstFormatAddresses implements [former.FirstFormatOption]. It returns two addresses per path,
// because the route's pattern may have been either "/pay" or "POST /pay".
func (f firstFormatRouteOption) FirstFormatAddresses(present identity.Address) (addresses []identity.Address) {
	for _, path := range f.paths {
		route := routeScopeName(f.method, path)
		addresses = append(addresses, replaceOutermostScope(present, route), replaceOutermostScope(present, routeScopeName(f.method, route)))
	}
	return addresses
}

func replaceOutermostScope(address identity.Address, scope string) identity.Address {
	address.Scopes = slices.Concat([]string{scope}, address.Scopes[1:])
	return address
}
