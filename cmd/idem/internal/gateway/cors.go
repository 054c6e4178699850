package gateway

import (
	"crypto/sha256"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/idem-go/idem/transports/idemhttp"
)

const (
	allowOriginHeader      = "Access-Control-Allow-Origin"
	allowCredentialsHeader = "Access-Control-Allow-Credentials"
	allowHeadersHeader     = "Access-Control-Allow-Headers"
	exposeHeadersHeader    = "Access-Control-Expose-Headers"
	requestHeadersHeader   = "Access-Control-Request-Headers"

	// exposedHeaderNames are the headers that a script in a browser must be able to read in order to retry requests.
	exposedHeaderNames = idemhttp.DefaultKeyHeader + ", " + idemhttp.DefaultReplayed + ", Retry-After"

	maxCORSGrants = 10000
)

// cors lets pages on other origins read the responses that the gateway sends in place of the
// service. The service alone decides which origins are allowed. A nil *cors changes no header.
type cors struct {
	mu     sync.Mutex
	grants map[[sha256.Size]byte]corsGrant // by origin, host and path
}

// corsGrant is what the service has allowed an origin to do.
type corsGrant struct{ allowsOrigin, allowsCredentials bool }

func parseCORSGrant(response http.Header, origin string) corsGrant {
	allowed := response.Get(allowOriginHeader)
	return corsGrant{
		allowsOrigin:      allowed == origin || allowed == "*",
		allowsCredentials: allowed == origin && response.Get(allowCredentialsHeader) == "true",
	}
}

// write adds the grant to the header of a response.
func (g corsGrant) write(response http.Header, origin string) {
	response.Del(allowOriginHeader)
	response.Del(allowCredentialsHeader)
	response.Add("Vary", "Origin")
	if g.allowsOrigin {
		response.Set(allowOriginHeader, origin)
		response.Add(exposeHeadersHeader, exposedHeaderNames)
	}
	if g.allowsCredentials {
		response.Set(allowCredentialsHeader, "true")
	}
}

// rewritePreflight takes the key header out of a preflight request. The gateway allows that header itself,
// so the service need not know it.
func (c *cors) rewritePreflight(out *http.Request) {
	if c == nil || out.Method != http.MethodOptions {
		return
	}
	names := strings.Split(strings.Join(out.Header.Values(requestHeadersHeader), ","), ",")
	names = slices.DeleteFunc(names, func(name string) bool { return strings.EqualFold(strings.TrimSpace(name), idemhttp.DefaultKeyHeader) })
	out.Header.Del(requestHeadersHeader)
	if others := strings.Join(names, ","); others != "" {
		out.Header.Set(requestHeadersHeader, others)
	}
}

// extendResponse remembers the CORS access that a response of the service grants, and adds the gateway's headers to those
// that the response allows or exposes.
func (c *cors) extendResponse(res *http.Response, r *http.Request) {
	origin := r.Header.Get("Origin")
	if c == nil || origin == "" || r.Method != http.MethodOptions && !isProtectedMethod(r.Method) {
		return
	}

	g := parseCORSGrant(res.Header, origin)
	if g.allowsOrigin || res.StatusCode < http.StatusBadRequest { // error pages often lack the CORS headers
		c.storeGrant(r, g)
	}
	switch {
	case g.allowsOrigin && r.Method == http.MethodOptions:
		res.Header.Set(allowHeadersHeader, strings.Join(append(res.Header.Values(allowHeadersHeader), idemhttp.DefaultKeyHeader), ", "))
	case g.allowsOrigin:
		res.Header.Set(exposeHeadersHeader, strings.Join(append(res.Header.Values(exposeHeadersHeader), exposedHeaderNames), ", "))
	}
}

// adaptReplay adapts the header of a stored response that was not made for the origin of r.
func (c *cors) adaptReplay(response http.Header, r *http.Request) {
	origin := r.Header.Get("Origin")
	if c == nil || origin == "" || parseCORSGrant(response, origin).allowsOrigin {
		return
	}
	g, _ := c.loadGrant(r)
	g.write(response, origin)
}

// addProblemHeaders adds CORS headers to an error response that the gateway generates itself, and that therefore contains
// no data of the service.
func (c *cors) addProblemHeaders(response http.Header, r *http.Request) {
	origin := r.Header.Get("Origin")
	if c == nil || origin == "" {
		return
	}

	g, known := c.loadGrant(r)
	// A browser sends these requests only if the service has accepted a preflight request. The preflight request may have
	// passed through another instance of the gateway.
	preflighted := r.Header.Get(idemhttp.DefaultKeyHeader) != "" || strings.HasPrefix(r.Header.Get("Content-Type"), "application/json")
	if !known && preflighted {
		g = corsGrant{allowsOrigin: true, allowsCredentials: true}
	}
	g.write(response, origin)
}

func (c *cors) storeGrant(r *http.Request, g corsGrant) {
	key := grantKey(r)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.grants == nil || len(c.grants) >= maxCORSGrants {
		c.grants = map[[sha256.Size]byte]corsGrant{}
	}
	c.grants[key] = g
}

func (c *cors) loadGrant(r *http.Request) (g corsGrant, known bool) {
	key := grantKey(r)
	c.mu.Lock()
	defer c.mu.Unlock()
	g, known = c.grants[key]
	return g, known
}

// grantKey returns the key of r in cors.grants. The key is the same for an incoming request and its outgoing copy, which
// keeps RequestURI.
func grantKey(r *http.Request) [sha256.Size]byte {
	path, _, _ := strings.Cut(r.RequestURI, "?")
	return sha256.Sum256([]byte(r.Header.Get("Origin") + "\n" + r.Host + "\n" + path))
}
