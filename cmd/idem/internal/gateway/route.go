package gateway

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/idem-go/idem/internal/syntax"
	"github.com/idem-go/idem/transports/idemhttp"
)

// addRoute registers the handler of a route. It returns an error if the route can never match.
func (g *Gateway) addRoute(route Route, h http.Handler, logger *slog.Logger) error {
	pattern, err := route.pattern(logger)
	if err != nil {
		return err
	}
	if err := registerPatterns(new(http.ServeMux), pattern); err != nil {
		return fmt.Errorf("%w: write a pattern such as \"POST /payments/{id}\"", err)
	}
	if registerPatterns(&g.routes, pattern) != nil { // the error of ServeMux names lines of Go code, so it is replaced
		other := slices.IndexFunc(g.patterns, func(other string) bool { return registerPatterns(new(http.ServeMux), other, pattern) != nil })
		return fmt.Errorf("it conflicts with the route %q, because some requests match both and neither is more specific: "+
			"remove one, or make one match only a part of the other's requests", g.patterns[other])
	}
	g.patterns = append(g.patterns, pattern)
	g.handlerByPattern[pattern] = h
	return nil
}

// registerPatterns adds patterns to a mux, which panics if one is invalid or conflicts with another.
func registerPatterns(mux *http.ServeMux, patterns ...string) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%v", p)
		}
	}()
	for _, pattern := range patterns {
		mux.Handle(pattern, http.NotFoundHandler())
	}
	return nil
}

// pattern returns the pattern of the route for [http.ServeMux], which accepts many patterns that no
// request matches. It logs a warning for a pattern that can match but is probably a mistake.
func (r Route) pattern(logger *slog.Logger) (string, error) {
	before, after, found := strings.Cut(strings.TrimSpace(r.Match), "/")
	if !found {
		return "", errors.New(`it has no path: write a pattern such as "POST /payments/{id}"`)
	}
	space := strings.LastIndexAny(before, " \t")
	method := strings.ToUpper(strings.TrimSpace(before[:space+1]))
	host := strings.ToLower(before[space+1:])
	where := "/" + after

	switch {
	case method != "" && !isProtectedMethod(method) && !isSafeMethod(method) && r.Key != keyIgnored:
		return "", errors.New("write one of the methods POST, PUT, PATCH and DELETE, or no method for all four")
	case strings.ContainsAny(host, "*^") || strings.Count(host, ":") == 1:
		return "", errors.New(`write a host without scheme, port and wildcard, as in "POST shop.example/payments", or only the path`)
	case cleanPath(where) != where:
		return "", fmt.Errorf("write the path as %q", cleanPath(where))
	case isSafeMethod(method) && r.Key != keyIgnored:
		logger.Warn("the route protects nothing, because requests with its method need no key", "route", r.Match)
	case host != "" && host != "localhost" && !strings.ContainsAny(host, ".:"):
		logger.Warn("the route matches only requests to the host "+host+"; if you mean a path, write /"+host+where, "route", r.Match)
	}

	if err := syntax.CheckPath(where); err != nil {
		if strings.HasSuffix(where, "*") {
			return "", fmt.Errorf("%w; {name...} matches the whole rest of a path", err)
		}
		return "", err
	}
	return strings.TrimSpace(method + " " + host + where), nil
}

func isProtectedMethod(method string) bool {
	return method == http.MethodPost || method == http.MethodPut || method == http.MethodPatch || method == http.MethodDelete
}

func isSafeMethod(method string) bool {
	return method == http.MethodGet || method == http.MethodHead || method == http.MethodOptions || method == http.MethodTrace
}

// matchPattern returns the pattern that matches the request. It cleans the path first, because the mux
// would answer an unclean path with a redirect.
func (g *Gateway) matchPattern(r *http.Request) string {
	u, err := url.Parse(cleanPath(r.URL.EscapedPath()))
	if err != nil {
		u = r.URL
	}
	_, pattern := g.routes.Handler(&http.Request{Method: r.Method, Host: strings.ToLower(r.Host), URL: u})
	return pattern
}

// cleanPath is like [path.Clean], but keeps a trailing slash.
func cleanPath(p string) string {
	clean := path.Clean("/" + p)
	if strings.HasSuffix(p, "/") && clean != "/" {
		clean += "/"
	}
	return clean
}

// newDefaultHandler returns the handler for requests that match no route. It logs a warning for the first such request that
// has a key, because its client relies on a protection that it does not get.
func (g *Gateway) newDefaultHandler(logger *slog.Logger) http.Handler {
	var warn sync.Once
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if isProtectedMethod(r.Method) && r.Header.Get(idemhttp.DefaultKeyHeader) != "" {
			warn.Do(func() {
				logger.Warn("a request with a key matches no route, and is not protected; add a route, with key: ignored if that is intended",
					"method", r.Method, "path", r.URL.Path)
			})
		}
		g.proxy.ServeHTTP(w, r)
	})
}
