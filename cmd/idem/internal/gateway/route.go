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
		return fmt.Errorf("%w; use a pattern such as \"POST /payments/{id}\"", err)
	}
	if registerPatterns(&g.routes, pattern) != nil { // the error of ServeMux names lines of Go code, so it is replaced
		other := slices.IndexFunc(g.patterns, func(other string) bool { return registerPatterns(new(http.ServeMux), other, pattern) != nil })
		return fmt.Errorf("this route conflicts with route %q because some requests match both and neither is more specific; "+
			"remove or narrow one of them", g.patterns[other])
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
		return "", errors.New(`missing path; use a pattern such as "POST /payments/{id}"`)
	}
	space := strings.LastIndexAny(before, " \t")
	method := strings.ToUpper(strings.TrimSpace(before[:space+1]))
	host := strings.ToLower(before[space+1:])
	where := "/" + after

	switch {
	case method != "" && !isProtectedMethod(method) && !isSafeMethod(method) && r.Key != keyIgnored:
		return "", fmt.Errorf("invalid method %q; use POST, PUT, PATCH, or DELETE, or omit the method to protect all four", method)
	case strings.ContainsAny(host, "*^") || strings.Count(host, ":") == 1:
		return "", errors.New("the route's host must not have a scheme, port, or wildcard; " +
			`use a pattern such as "POST shop.example/payments", or omit the host`)
	case cleanPath(where) != where:
		return "", fmt.Errorf("the path is not in canonical form; use %q", cleanPath(where))
	case isSafeMethod(method) && r.Key != keyIgnored:
		logger.Warn("route protects nothing because GET, HEAD, OPTIONS, and TRACE requests are never deduplicated", "route", r.Match)
	case host != "" && host != "localhost" && !strings.ContainsAny(host, ".:"):
		logger.Warn("route matches only one host because its path does not begin with a slash",
			"route", r.Match, "host", host, "hint", "if you meant a path, write /"+host+where)
	}

	if err := syntax.CheckPath(where); err != nil {
		if strings.HasSuffix(where, "*") {
			return "", fmt.Errorf("%w (use {name...} to match the rest of the path)", err)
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
				logger.Warn("request with a key matches no route and is unprotected", "method", r.Method, "path", r.URL.Path,
					"hint", "add a route for this request; if it needs no protection, set key: ignored on that route")
			})
		}
		g.proxy.ServeHTTP(w, r)
	})
}
