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

// firstFormatRequestOption is the option with which a request finds its record in the first format, which earlier releases wrote.
type firstFormatRequestOption struct {
	idem.ExecuteOption // nil; it makes this type an option

	config  *config
	request *http.Request // only for use before the handler runs

	// These fields are copies of parts of the request, because the fingerprint may be computed while the handler changes the
	// request.
	method          string
	path            string // escaped
	query           string
	contentType     string
	contentEncoding string
	body            []byte
}

func (m *middleware) appendFirstFormatOptions(opts []idem.ExecuteOption, r *http.Request) []idem.ExecuteOption {
	f := &firstFormatRequestOption{
		config: &m.config, request: r, method: r.Method, path: r.URL.EscapedPath(), query: r.URL.RawQuery,
		contentType: firstHeaderValue(r.Header["Content-Type"]), contentEncoding: firstHeaderValue(r.Header["Content-Encoding"]),
		body: bufferedBodyBytes(r),
	}
	return append(opts, f, idem.WithFormerFingerprint(f.fingerprint))
}

func (f *firstFormatRequestOption) fingerprint() idem.ExecuteOption {
	route := appendWithLength(appendWithLength(nil, f.method), f.path)
	header := http.Header{"Content-Type": {f.contentType}, "Content-Encoding": {f.contentEncoding}}
	return idem.WithFingerprintBytes(appendRawQueryAndBody(route, header, f.query, f.body))
}

// FirstFormatAddresses implements [bridge.FirstFormatOption].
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

// firstFormatRouteOption is the option that finds a record in the first format by its method and path. [KeyOptions] and
// [StatusHandler] use it, because they do not have the original request.
type firstFormatRouteOption struct {
	idem.KeyOption // nil; it makes this type an option

	method string
	paths  []string
}

// FirstFormatAddresses implements [bridge.FirstFormatOption]. A pattern may or may not begin with the method.
func (f firstFormatRouteOption) FirstFormatAddresses(present identity.Address) (addresses []identity.Address) {
	for _, path := range f.paths {
		route := routeScopeName(f.method, path)
		addresses = append(addresses, replaceOutermostScope(present, route), replaceOutermostScope(present, routeScopeName(f.method, route)))
	}
	return addresses
}

// replaceOutermostScope replaces the outermost scope of an address.
func replaceOutermostScope(address identity.Address, scope string) identity.Address {
	address.Scopes = slices.Concat([]string{scope}, address.Scopes[1:])
	return address
}
