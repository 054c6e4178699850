package idemhttp

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/identity"
)

// In the first format, the scope of a request had the pattern of its route instead of its path, the fingerprint began
// with the method and the path, and the function of WithKey took precedence over the header.

// firstFormatRequest is the option that finds the record of the first format for a request.
type firstFormatRequest struct {
	idem.ExecuteOption // nil; it makes this type an option

	config  *config
	request *http.Request // only for use before the handler runs

	// The fingerprint may be needed while the handler changes the request.
	method string
	path   string // escaped
	query  string
	kind   string
	coding string
	body   []byte
}

func (m *middleware) appendFirstFormat(opts []idem.ExecuteOption, r *http.Request) []idem.ExecuteOption {
	f := &firstFormatRequest{
		config: &m.config, request: r, method: r.Method, path: r.URL.EscapedPath(), query: r.URL.RawQuery,
		kind: firstOf(r.Header["Content-Type"]), coding: firstOf(r.Header["Content-Encoding"]), body: bodyOf(r),
	}
	return append(opts, f, idem.WithFormerFingerprint(f.fingerprint))
}

func (f *firstFormatRequest) fingerprint() idem.ExecuteOption {
	route := appendPart(appendPart(nil, f.method), f.path)
	header := http.Header{"Content-Type": {f.kind}, "Content-Encoding": {f.coding}}
	return idem.WithFingerprintBytes(appendRequest(route, header, f.query, f.body))
}

// FirstFormatAddresses implements [bridge.FirstFormatOption].
func (f *firstFormatRequest) FirstFormatAddresses(present identity.Address) []identity.Address {
	former := inScope(present, scopeOf(f.method, cmp.Or(f.request.Pattern, f.path)))
	addresses := []identity.Address{former}

	for _, keyOf := range f.config.otherKeys {
		r := f.request.Clone(f.request.Context())
		r.Body = newBody(f.body)
		if key, err := keyOf(r); err == nil && key != "" && key != present.Key {
			addresses = append(addresses, identity.Address{Key: key, Scopes: former.Scopes})
		}
	}
	return addresses
}

// firstFormatRoute is the option that finds a record of the first format without its request.
type firstFormatRoute struct {
	idem.KeyOption // nil; it makes this type an option

	method string
	paths  []string
}

// FirstFormatAddresses implements [bridge.FirstFormatOption]. A pattern may or may not begin with the method.
func (f firstFormatRoute) FirstFormatAddresses(present identity.Address) (addresses []identity.Address) {
	for _, path := range f.paths {
		route := scopeOf(f.method, path)
		addresses = append(addresses, inScope(present, route), inScope(present, scopeOf(f.method, route)))
	}
	return addresses
}

// inScope replaces the outermost scope of an address.
func inScope(address identity.Address, scope string) identity.Address {
	address.Scopes = slices.Concat([]string{scope}, address.Scopes[1:])
	return address
}
