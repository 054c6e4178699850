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
	allowOrigin      = "Access-Control-Allow-Origin"
	allowCredentials = "Access-Control-Allow-Credentials"
	allowHeaders     = "Access-Control-Allow-Headers"
	exposeHeaders    = "Access-Control-Expose-Headers"
	requestHeaders   = "Access-Control-Request-Headers"

	// exposed are the headers that a page needs to repeat requests.
	exposed = idemhttp.DefaultKeyHeader + ", " + idemhttp.DefaultReplayed + ", Retry-After"

	maxGrants = 10000
)

// cors lets pages on other origins read the responses that the gateway sends in place of the
// service. The service alone decides which origins are allowed. A nil *cors changes no header.
type cors struct {
	mu     sync.Mutex
	grants map[[sha256.Size]byte]grant // by origin, host and path
}

// grant is what the service has allowed an origin to do.
type grant struct{ read, credentials bool }

func grantIn(response http.Header, origin string) grant {
	allowed := response.Get(allowOrigin)
	return grant{
		read:        allowed == origin || allowed == "*",
		credentials: allowed == origin && response.Get(allowCredentials) == "true",
	}
}

// write adds the grant to the header of a response.
func (g grant) write(response http.Header, origin string) {
	response.Del(allowOrigin)
	response.Del(allowCredentials)
	response.Add("Vary", "Origin")
	if g.read {
		response.Set(allowOrigin, origin)
		response.Add(exposeHeaders, exposed)
	}
	if g.credentials {
		response.Set(allowCredentials, "true")
	}
}

// request takes the key header out of a preflight request. The gateway allows that header itself,
// so the service need not know it.
func (c *cors) request(out *http.Request) {
	if c == nil || out.Method != http.MethodOptions {
		return
	}
	names := strings.Split(strings.Join(out.Header.Values(requestHeaders), ","), ",")
	names = slices.DeleteFunc(names, func(name string) bool { return strings.EqualFold(strings.TrimSpace(name), idemhttp.DefaultKeyHeader) })
	out.Header.Del(requestHeaders)
	if others := strings.Join(names, ","); others != "" {
		out.Header.Set(requestHeaders, others)
	}
}

// response notes what a response of the service allows, and extends that to the gateway's headers.
func (c *cors) response(res *http.Response, r *http.Request) {
	origin := r.Header.Get("Origin")
	if c == nil || origin == "" || r.Method != http.MethodOptions && !isProtected(r.Method) {
		return
	}

	g := grantIn(res.Header, origin)
	if g.read || res.StatusCode < http.StatusBadRequest { // error pages often lack the headers
		c.remember(r, g)
	}
	switch {
	case g.read && r.Method == http.MethodOptions:
		res.Header.Set(allowHeaders, strings.Join(append(res.Header.Values(allowHeaders), idemhttp.DefaultKeyHeader), ", "))
	case g.read:
		res.Header.Set(exposeHeaders, strings.Join(append(res.Header.Values(exposeHeaders), exposed), ", "))
	}
}

// replay adapts the header of a stored response that was not made for the origin of r.
func (c *cors) replay(response http.Header, r *http.Request) {
	origin := r.Header.Get("Origin")
	if c == nil || origin == "" || grantIn(response, origin).read {
		return
	}
	g, _ := c.recall(r)
	g.write(response, origin)
}

// problem adds headers to one of the gateway's own answers, which contain no data of the service.
func (c *cors) problem(response http.Header, r *http.Request) {
	origin := r.Header.Get("Origin")
	if c == nil || origin == "" {
		return
	}

	g, known := c.recall(r)
	// A browser sends these requests only if the service has accepted a preflight request. That may
	// have passed through another gateway.
	preflighted := r.Header.Get(idemhttp.DefaultKeyHeader) != "" || strings.HasPrefix(r.Header.Get("Content-Type"), "application/json")
	if !known && preflighted {
		g = grant{read: true, credentials: true}
	}
	g.write(response, origin)
}

func (c *cors) remember(r *http.Request, g grant) {
	key := grantKey(r)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.grants == nil || len(c.grants) >= maxGrants {
		c.grants = map[[sha256.Size]byte]grant{}
	}
	c.grants[key] = g
}

func (c *cors) recall(r *http.Request) (g grant, known bool) {
	key := grantKey(r)
	c.mu.Lock()
	defer c.mu.Unlock()
	g, known = c.grants[key]
	return g, known
}

// grantKey is the same for an incoming request and its outgoing copy, which keeps RequestURI.
func grantKey(r *http.Request) [sha256.Size]byte {
	path, _, _ := strings.Cut(r.RequestURI, "?")
	return sha256.Sum256([]byte(r.Header.Get("Origin") + "\n" + r.Host + "\n" + path))
}
