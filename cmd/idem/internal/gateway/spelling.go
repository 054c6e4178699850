package gateway

import (
	"cmp"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/idemhttp"
)

// Many frameworks ignore a path's case and its trailing slash, so "/Payments/" may reach the handler
// that the route for "/payments" is meant to protect. It may also be another resource, so such a
// request keeps its own keys, and is never refused for lacking one.

// spellings finds the route that a request would match if its path were spelled differently.
type spellings struct {
	mux     http.ServeMux           // the routes in lowercase; used only for matching
	byLower map[string]*servedRoute // by the patterns in mux

	protect   func(Policy) (http.Handler, *idem.Operation, error) // see [Gateway.newPolicyHandler]
	fallbacks sync.Map                                            // a *fallback for each routePair that a request has needed

	mu  sync.Mutex
	ops []*idem.Operation // of the fallbacks
}

func (s *spellings) newHandler(p Policy) (http.Handler, error) {
	h, op, err := s.protect(p)
	if op != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.ops = append(s.ops, op)
	}
	return h, err
}

// operations returns those that the fallbacks have created so far.
func (s *spellings) operations() []*idem.Operation {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.ops)
}

// routePair is the route that a request matches as it was sent, which may be nil, and the one that it
// matches in another spelling.
type routePair struct{ sent, other *servedRoute }

// fallback serves the requests of one routePair.
type fallback struct {
	handler func() (http.Handler, error)
	sentMux http.ServeMux // has only the sent route, in lowercase
}

func lowercasePath(pattern string) string {
	before, where, _ := strings.Cut(pattern, "/")
	return before + "/" + strings.ToLower(where)
}

func (s *spellings) add(route *servedRoute) {
	// If two routes differ only in case, the first one serves the other spellings.
	if lower := lowercasePath(route.pattern); registerPatterns(&s.mux, lower) == nil {
		s.byLower[lower] = route
	}
}

// handlerFor returns the handler that protects r as its other spelling would be, or nil if there's
// none. sent is the route that r matches, or nil.
func (s *spellings) handlerFor(r *http.Request, sent *servedRoute) (http.Handler, error) {
	if !isProtectedMethod(r.Method) || sent != nil && s.byLower[lowercasePath(sent.pattern)] != sent {
		return nil, nil //nolint:nilnil // most requests have no other spelling
	}
	bare := strings.ToLower(path.Clean("/" + r.URL.EscapedPath()))
	for _, spelling := range []string{bare, bare + "/"} {
		u, _ := url.Parse(spelling)
		if u == nil {
			break
		}
		respelled := &http.Request{Method: strings.ToUpper(r.Method), Host: strings.ToLower(r.Host), URL: u}
		other := s.byLower[exactPattern(&s.mux, respelled)]
		if other == nil || other == sent {
			continue
		}
		// A route gives way only to a more specific one, which the mux preferred although both match.
		if f := s.fallbackFor(routePair{sent, other}); sent == nil || exactPattern(&f.sentMux, respelled) != "" {
			return f.handler()
		}
	}
	return nil, nil //nolint:nilnil // as above
}

// exactPattern returns the pattern that matches r, or "" if mux would refuse or redirect it.
func exactPattern(mux *http.ServeMux, r *http.Request) string {
	h, pattern := mux.Handler(r)
	if _, isRoute := h.(matchOnly); !isRoute {
		return ""
	}
	return pattern
}

// fallbackFor creates each fallback on demand, because there's one for every pair of routes.
func (s *spellings) fallbackFor(pair routePair) *fallback {
	found, ok := s.fallbacks.Load(pair)
	if !ok {
		f := &fallback{handler: sync.OnceValues(func() (http.Handler, error) { return s.newFallbackHandler(pair) })}
		if pair.sent != nil {
			f.sentMux.Handle(lowercasePath(pair.sent.pattern), matchOnly{})
		}
		found, _ = s.fallbacks.LoadOrStore(pair, f)
	}
	return found.(*fallback) //nolint:forcetypeassert // the map holds nothing else
}

func (s *spellings) newFallbackHandler(pair routePair) (http.Handler, error) {
	other := pair.other.policy
	if pair.sent == nil || pair.sent.policy.Key == keyIgnored {
		return s.newHandlerLike(other)
	}
	withKey, err := s.newHandlerForBroaderRoute(pair)
	if sent := pair.sent.policy; err != nil || sent.Key != keyOptional || sent.hasOwnKeySource() || !other.hasOwnKeySource() {
		return withKey, err
	}

	// The broader route would forward a request without the header unprotected, so no key changes if the
	// other route looks for its own.
	withoutKey, err := s.newHandlerLike(other)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(idemhttp.DefaultKeyHeader) != "" {
			withKey.ServeHTTP(w, r)
		} else {
			withoutKey.ServeHTTP(w, r)
		}
	}), err
}

// hasOwnKeySource reports whether the policy looks for a key anywhere but in the usual header.
func (p Policy) hasOwnKeySource() bool {
	return cmp.Or(p.KeyFrom, settingNone) != settingNone || cmp.Or(p.Webhook, settingNone) != settingNone
}

// newHandlerLike protects another spelling of a route with this policy.
func (s *spellings) newHandlerLike(p Policy) (http.Handler, error) {
	// With a shared scope, a redirect between the two spellings would use up the key.
	p.Scope = ""
	if p.Key != keyIgnored {
		p.Key = keyOptional
	}
	return s.newHandler(p)
}

func (s *spellings) newHandlerForBroaderRoute(pair routePair) (http.Handler, error) {
	other := pair.other.policy
	if other.Key == keyIgnored || other.Guarantee != atMostOnce {
		return pair.sent, nil
	}

	// The request already has records under the route that it matches, so take only the settings that
	// are no part of a key or a fingerprint.
	p := pair.sent.policy
	p.Retention = max(p.effectiveRetention(), other.effectiveRetention())
	p.Guarantee = atMostOnce
	p.NoEffect = other.NoEffect
	return s.newHandler(p)
}

func (p Policy) effectiveRetention() Retention {
	if p.Guarantee == atMostOnce {
		return cmp.Or(p.Retention, Retention(idem.RetainForever))
	}
	return cmp.Or(p.Retention, Retention(idem.DefaultRetention))
}
