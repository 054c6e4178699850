// Package gateway provides a reverse proxy that makes the requests of an HTTP service safe to
// retry.
package gateway

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/console"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/idemotel"
	"github.com/idem-go/idem/transports/idemhttp"
)

// operationAlias is the name of the operation for all routes. Sharing one name keeps old records reachable
// when the routes change.
const operationAlias = "gateway"

// Gateway is the handler for requests. It may be used concurrently.
type Gateway struct {
	proxy            http.Handler
	routes           http.ServeMux           // finds the pattern that matches a request; its handlers are not called
	patterns         []string                // in the order of the configuration
	handlerByPattern map[string]http.Handler // the handler of each pattern
	defaultHandler   http.Handler            // the handler for requests that match no pattern
	ops              []routeOperation        // one for each protected route

	store      driver.Driver
	draining   context.Context //nolint:containedctx // ends when the gateway begins to stop
	beginDrain context.CancelFunc

	clientTimeout    time.Duration // how long a read from a client, or a write to it, may take
	reuseConnections bool          // see [Config.ReuseConnections]
	strict           bool
	cors             *cors
	telemetry        *idemotel.Telemetry
	metrics          http.Handler
	console          http.Handler // nil: the console is switched off
}

// routeOperation is the operation of a route.
type routeOperation struct {
	*idem.Operation

	description string // describes the route, for error messages
	retention   Retention
}

// New returns a gateway. It returns an error if the configuration is invalid. It does not connect
// to the store; [Gateway.Verify] checks whether the store supports the guarantees.
func New(c Config, store driver.Driver, logger *slog.Logger) (*Gateway, error) {
	upstream, err := c.upstreamURL()
	if err != nil {
		return nil, err
	}
	if err := c.checkLimits(); err != nil {
		return nil, err
	}
	trusted, err := newTrustedProxies(c.TrustedProxies, logger)
	if err != nil {
		return nil, err
	}

	g := &Gateway{
		clientTimeout: c.Timeout, reuseConnections: c.ReuseConnections, strict: c.Strict, store: store,
		handlerByPattern: map[string]http.Handler{},
	}
	g.draining, g.beginDrain = context.WithCancel(context.Background())
	if !c.NoCORS {
		g.cors = &cors{}
	}
	g.proxy = g.newProxy(upstream, trusted, logger)
	if g.telemetry, g.metrics, err = newMetrics(); err != nil {
		return nil, err
	}
	if c.Console {
		if g.console, err = console.New(store, console.WithLogger(logger)); err != nil {
			return nil, err
		}
	}

	store = &timeoutStore{Driver: store, timeout: c.StoreTimeout, logger: logger}
	g.defaultHandler = g.newDefaultHandler(logger)
	if len(c.Routes) == 0 {
		g.defaultHandler, err = g.newProtectedHandler("policy", c.Policy, store, logger)
		return g, err
	}
	for _, route := range c.Routes {
		what := fmt.Sprintf("route %q", route.Match)
		route.Policy = route.withDefaults(c.Policy)
		h, err := g.newProtectedHandler(what, route.Policy, store, logger)
		if err != nil {
			return nil, err
		}
		if err := g.addRoute(route, h, logger); err != nil {
			return nil, fmt.Errorf("%s: %w", what, err)
		}
	}
	return g, nil
}

// newProtectedHandler returns a handler that applies the policy and then calls the proxy. The argument what describes the route,
// for error messages.
func (g *Gateway) newProtectedHandler(what string, p Policy, store driver.Driver, logger *slog.Logger) (http.Handler, error) {
	if p.Key == keyIgnored {
		return g.proxy, nil
	}
	guarantee, err := p.guarantee()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	settings := append(p.operationOptions(), idem.WithLogger(logger), idem.WithObserver(g.telemetry.Observer()))
	if g.strict {
		settings = append(settings, idem.Strict())
	}
	op, err := idem.NewOperation(operationAlias, g.telemetry.Store(store), guarantee, settings...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	g.ops = append(g.ops, routeOperation{op, what, p.Retention})
	opts, err := p.middlewareOptions()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	opts = append(opts, idemhttp.WithAllHeaders(), idemhttp.WithBeforeReplay(g.adaptReplay), idemhttp.WithProblemWriter(g.writeProblem))
	protect, err := idemhttp.New(op, append(opts, idemhttp.WithLogger(logger))...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	if p.Principal == "" && cmp.Or(p.Webhook, settingNone) == settingNone {
		const hint = "set principal to the header that identifies the caller (this changes the stored keys, " +
			"so retries of earlier requests run again), or to none if callers may share keys"
		if g.strict {
			return nil, fmt.Errorf("%s: the strict setting requires a principal so that callers can't receive each other's responses; %s",
				what, hint)
		}
		logger.Warn("no principal, so callers with the same key receive each other's responses", "config", what, "hint", hint)
	}
	return g.withStateAndTimeouts(protect(g.proxy), p), nil
}

// withStateAndTimeouts returns a handler that adds a [requestState] and the client's read and write timeouts to each request, and
// then calls protected.
func (g *Gateway) withStateAndTimeouts(protected http.Handler, p Policy) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := &requestState{noEffectStatuses: p.NoEffect, needsNewConn: p.Guarantee == atMostOnce && !g.reuseConnections}
		ctx := r.Context()
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			// The request continues even if its client disconnects or stops reading, so that a retry finds the response.
			ctx = context.WithoutCancel(ctx)
			w = timeoutResponseWriter{w, g.clientTimeout}
		}
		ctx, c.cancelStoreWait = context.WithCancel(ctx)
		defer c.cancelStoreWait()

		r = r.WithContext(context.WithValue(ctx, requestStateKey{}, c))
		if r.ContentLength != 0 {
			r.Body = newTimeoutRequestBody(w, r.Body, g.clientTimeout, c)
		}
		protected.ServeHTTP(w, r)
	})
}

// requestState holds the settings and the state of one request on a protected route. [timeoutStore] and the proxy read it from
// the request's context.
type requestState struct {
	noEffectStatuses    []int              // see [Policy]
	needsNewConn        bool               // if the request has a key, it must not be sent over an idle connection
	cancelStoreWait     context.CancelFunc // ends the wait for the store, but not the request to the service
	logStoreTimeoutOnce sync.Once
	uploadStalled       atomic.Bool // the client has stopped sending its body
}

type requestStateKey struct{}

// requestStateFrom returns the state in the context of a request, or nil if the request is not on a protected route.
func requestStateFrom(ctx context.Context) *requestState {
	c, _ := ctx.Value(requestStateKey{}).(*requestState)
	return c
}

// adaptReplay makes a stored response readable for the client that repeats the request.
func (g *Gateway) adaptReplay(res *idemhttp.Response, r *http.Request) {
	decompressIfNotAccepted(res, r)
	g.cors.adaptReplay(res.Header, r)
}

// ServeHTTP implements [http.Handler].
func (g *Gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if h, ok := g.handlerByPattern[g.matchPattern(r)]; ok {
		h.ServeHTTP(w, r)
		return
	}
	g.defaultHandler.ServeHTTP(w, r)
}

// Verify checks whether the store can provide the guarantees of all routes. It checks routes that have the same guarantee
// and retention only once, so that their warnings are not repeated.
func (g *Gateway) Verify(ctx context.Context) error {
	for i, op := range g.ops {
		same := func(other routeOperation) bool {
			return other.Guarantee() == op.Guarantee() && other.retention == op.retention
		}
		if slices.ContainsFunc(g.ops[:i], same) {
			continue
		}
		if err := op.Verify(ctx); err != nil {
			return fmt.Errorf("%s: %w", op.description, err)
		}
	}
	return nil
}

// principal returns who has sent a request: the host and, if the policy names a principal header, a
// hash of its value. The value is hashed because it may be a credential.
func (p Policy) principal(r *http.Request) (string, error) {
	host := strings.ToLower(cmp.Or(p.KeyHost, r.Host))
	if p.Principal == "" || p.Principal == settingNone {
		return "host " + host, nil
	}
	values := r.Header.Values(p.Principal)
	if len(values) != 1 || values[0] == "" {
		return "", errors.New("the request must have exactly one nonempty " + p.Principal + " header")
	}
	sum := sha256.Sum256([]byte(values[0]))
	return hex.EncodeToString(sum[:]) + " at " + host, nil
}
