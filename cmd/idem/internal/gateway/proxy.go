package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/idemhttp"
)

// Headers that tell the service the fence and the attempt number of the run. The service can refuse a run with a lower
// fence than the highest that it has seen.
const (
	fenceHeader   = "Idempotency-Fence"
	attemptHeader = "Idempotency-Attempt"
)

// unreachedHeader marks the 502 of a load balancer that has sent nothing of the request to the service. A status alone
// cannot show that: a service may also send any retryable status after the effect has happened.
const unreachedHeader = "Idempotency-Unreached"

// reachedNoService reports whether res is a 502 with unreachedHeader. The header must repeat the fence of the request, because
// a service may have its effect, such as a charge, and then pass on the 502 that it got from another service.
func reachedNoService(res *http.Response) bool {
	fence := res.Request.Header.Get(fenceHeader)
	return res.StatusCode == http.StatusBadGateway && fence != "" && res.Header.Get(unreachedHeader) == fence
}

var errBalancerFoundNoInstance = &causedError{errUpstreamUnreachable, errors.New("the load balancer could not connect to the service")}

// newProxy returns a proxy to the service. It passes on the Host header, but no hop-by-hop
// headers. It cancels a request if the service sends nothing within the timeout.
func (g *Gateway) newProxy(upstream *url.URL, trusted *trustedProxies, logger *slog.Logger) http.Handler {
	proxy := &httputil.ReverseProxy{
		Rewrite: func(p *httputil.ProxyRequest) {
			setTarget(p, upstream)
			trusted.setForwardingHeaders(p)
			g.cors.rewritePreflight(p.Out)
			lowercaseKeyHeaders(p.Out.Header)
			p.Out.Header.Del(fenceHeader)
			p.Out.Header.Del(attemptHeader)
			if a, ok := idem.FromContext(p.In.Context()); ok {
				p.Out.Header.Set(fenceHeader, strconv.FormatInt(a.Fence(), 10))
				p.Out.Header.Set(attemptHeader, strconv.Itoa(a.Number()))
			}
		},
		ModifyResponse: func(res *http.Response) error {
			if reachedNoService(res) {
				return errBalancerFoundNoInstance
			}
			g.cors.extendResponse(res, res.Request)
			streamCloserFrom(res.Request.Context()).handleResponse(res)
			ctx := res.Request.Context()
			if run, ok := idem.FromContext(ctx); ok && slices.Contains(requestStateFrom(ctx).noEffectStatuses, res.StatusCode) {
				return run.NoEffect()
			}
			return nil
		},
		BufferPool: &bufferPool{},
		Transport:  &idleTimeoutTransport{newConnChoosingTransport(), g.clientTimeout},
		ErrorLog:   slog.NewLogLogger(logger.Handler(), slog.LevelWarn),
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			g.handleUpstreamError(w, r, err, logger)
		},
	}
	return g.endStreamsOnDrain(withKeyHeader(proxy))
}

// withKeyHeader returns a handler whose response has the key that the middleware has set, although the proxy clears the
// header after an informational response (1xx).
func withKeyHeader(proxy http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if key := w.Header()[idemhttp.DefaultKeyHeader]; key != nil {
			w = keyHeaderWriter{w, key}
		}
		proxy.ServeHTTP(w, r)
	})
}

// keyHeaderWriter adds the key to each response that lacks it.
type keyHeaderWriter struct {
	http.ResponseWriter

	keyHeaderValues []string
}

// Unwrap gives [http.ResponseController] access to the connection.
func (w keyHeaderWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// WriteHeader implements [http.ResponseWriter].
func (w keyHeaderWriter) WriteHeader(status int) {
	if w.Header()[idemhttp.DefaultKeyHeader] == nil {
		w.Header()[idemhttp.DefaultKeyHeader] = w.keyHeaderValues
	}
	w.ResponseWriter.WriteHeader(status)
}

// setTarget directs the request to the service, with the host, path and query that the client sent.
// By default, the proxy drops parameters that Go cannot parse, and escapes some paths anew.
func setTarget(p *httputil.ProxyRequest, upstream *url.URL) {
	p.Out.URL.RawQuery = p.In.URL.RawQuery
	p.SetURL(upstream)
	p.Out.Host = p.In.Host

	sent, _, _ := strings.Cut(p.In.RequestURI, "?")
	if strings.HasPrefix(sent, "/") && !strings.HasPrefix(sent, "//") { // two slashes in Opaque begin a host
		p.Out.URL.Opaque = strings.TrimSuffix(upstream.EscapedPath(), "/") + sent
	}
}

// bufferPool keeps the buffers through which the proxy copies responses.
type bufferPool struct{ pool sync.Pool }

type buffer [32 << 10]byte

// Get implements [httputil.BufferPool].
func (b *bufferPool) Get() []byte {
	if free, ok := b.pool.Get().(*buffer); ok {
		return free[:]
	}
	return new(buffer)[:]
}

// Put implements [httputil.BufferPool].
func (b *bufferPool) Put(used []byte) { b.pool.Put((*buffer)(used)) }

// lowercaseKeyHeaders lowercases the names of the idempotency key headers, so that Go's transport does not
// recognise them. Otherwise the transport would resend the request if a connection breaks, and only
// the store may decide whether a request runs again.
func lowercaseKeyHeaders(h http.Header) {
	for _, name := range []string{"Idempotency-Key", "X-Idempotency-Key"} {
		if values, ok := h[name]; ok {
			delete(h, name)
			h[strings.ToLower(name)] = values
		}
	}
}

// handleUpstreamError sends the error response for a request to which the service has not responded. The outcome is
// unknown, unless the request did not reach the service.
func (g *Gateway) handleUpstreamError(w http.ResponseWriter, r *http.Request, err error, logger *slog.Logger) {
	if errors.Is(context.Cause(r.Context()), errDraining) {
		panic(http.ErrAbortHandler) // a browser opens an event stream again after a broken connection, but not after a 502
	}
	run, protected := idem.FromContext(r.Context())
	if protected {
		logger = logger.With("key", run.Key())
	}
	mayHaveEffect := !errors.Is(err, errUpstreamUnreachable) && !isSafeMethod(r.Method)
	if !errors.Is(err, context.Canceled) && !uploadHasStalled(r) {
		attrs := []any{"method", r.Method, "path", r.URL.Path, "error", err}
		if mayHaveEffect {
			attrs = append(attrs, "hint", "the request may have taken effect")
		}
		logger.WarnContext(r.Context(), "no response from upstream", attrs...)
	}
	if protected {
		idemhttp.ReportError(w, r, idem.Transient(err))
		// NoEffect and DoNotRecord cannot fail while the handler is running.
		if errors.Is(err, errUpstreamUnreachable) {
			_ = run.NoEffect()
		} else {
			_ = run.DoNotRecord()
		}
	}
	status, code := http.StatusBadGateway, "upstream_unavailable"
	if errors.Is(err, errUpstreamTimeout) {
		status, code = http.StatusGatewayTimeout, "upstream_timeout"
	}
	problem := idemhttp.Problem{Type: problemTypePrefix + code, Title: "The service did not respond", Status: status, Code: code}
	switch {
	case mayHaveEffect && protected:
		problem.Detail = "the request may have taken effect, so don't resend it with a new idempotency key"
	case mayHaveEffect:
		problem.Detail = "the request may have taken effect, and it isn't deduplicated, so resending it can repeat the effect"
	}
	w.Header().Set("Cache-Control", "no-store")
	g.writeProblem(w, r, problem)
}

// problemTypePrefix is the beginning of the type of each problem.
const problemTypePrefix = "tag:idem-go,2026:problem:"

// writeProblem sends an error response that the gateway generates itself.
func (g *Gateway) writeProblem(w http.ResponseWriter, r *http.Request, p idemhttp.Problem) {
	if uploadHasStalled(r) { // clients retry after 408, but not after the middleware's 400
		const code = "body_timeout"
		p = idemhttp.Problem{
			Type: problemTypePrefix + code, Title: "The request body did not arrive in time", Status: http.StatusRequestTimeout, Code: code,
		}
	}
	g.cors.addProblemHeaders(w.Header(), r)
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(p.Status)
	_ = json.NewEncoder(w).Encode(p) //nolint:errchkjson // it fails only if the client has disconnected
}
