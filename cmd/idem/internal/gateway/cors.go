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

	// exposedHeaderNames are the headers that a browser script must be able to read to retry
	// correctly.
	exposedHeaderNames = idemhttp.DefaultKeyHeader + ", " + idemhttp.DefaultReplayed + ", Retry-After"

	maxCORSGrants = 10000
)

// cors lets browsers read the replays and errors that the gateway sends without asking the service.
// The service still decides which origins are allowed, and cors remembers its answers. A nil *cors
// changes no headers.
type cors struct {
	mu     sync.Mutex
	grants map[[sha256.Size]byte]corsGrant // by origin, host, and path
}

// corsGrant records what the service allowed an origin to do.
type corsGrant struct{ allowsOrigin, allowsCredentials bool }

func parseCORSGrant(response http.Header, origin string) corsGrant {
	allowed := response.Get(allowOriginHeader)
	return corsGrant{
		allowsOrigin:      allowed == origin || allowed == "*",
		allowsCredentials: allowed == origin && response.Get(allowCredentialsHeader) == "true",
	}
}

// write replaces the response's CORS headers with those that g allows for origin.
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

// rewritePreflight removes Idempotency-Key from the headers that a preflight request asks about.
// The gateway allows that header itself, so the service doesn't need to know about it.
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

// extendResponse remembers what the service's response allows, and adds idem's headers to its
// allowed or exposed list.
func (c *cors) extendResponse(res *http.Response, r *http.Request) {
	origin := r.Header.Get("Origin")
	if c == nil || origin == "" || r.Method != http.MethodOptions && !isProtectedMethod(r.Method) {
		return
	}

	g := parseCORSGrant(res.Header, origin)
	// Error pages often lack CORS headers, so don't take one as a refusal.
	if g.allowsOrigin || res.StatusCode < http.StatusBadRequest {
		c.storeGrant(r, g)
	}
	switch {
	case g.allowsOrigin && r.Method == http.MethodOptions:
		res.Header.Set(allowHeadersHeader, strings.Join(append(res.Header.Values(allowHeadersHeader), idemhttp.DefaultKeyHeader), ", "))
	case g.allowsOrigin:
		res.Header.Set(exposeHeadersHeader, strings.Join(append(res.Header.Values(exposeHeadersHeader), exposedHeaderNames), ", "))
	}
}

// adaptReplay fixes the CORS headers of a stored response that was first sent to a different
// origin.
func (c *cors) adaptReplay(response http.Header, r *http.Request) {
	origin := r.Header.Get("Origin")
	if c == nil || origin == "" || parseCORSGrant(response, origin).allowsOrigin {
		return
	}
	g, _ := c.loadGrant(r)
	g.write(response, origin)
}

// addProblemHeaders adds CORS headers to the gateway's own error responses. These contain none of
// the service's data, so it's safe to assume a grant that this instance didn't see.
func (c *cors) addProblemHeaders(response http.Header, r *http.Request) {
	origin := r.Header.Get("Origin")
	if c == nil || origin == "" {
		return
	}

	g, known := c.loadGrant(r)
	// A browser sends such a request only after the service accepted its preflight, which may have
	// gone through another gateway instance.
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

// grantKey returns r's key in cors.grants. It uses RequestURI, which stays the same in the proxy's
// outgoing copy of the request.
func grantKey(r *http.Request) [sha256.Size]byte {
	path, _, _ := strings.Cut(r.RequestURI, "?")
	return sha256.Sum256([]byte(r.Header.Get("Origin") + "\n" + r.Host + "\n" + path))
}
