package recipes_test

// This file has the versions of a service that several deployments share.

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
)

// executeOn protects an endpoint, with the order as its key.
func executeOn(op *idem.Operation, pay endpoint, opts ...idem.ExecuteOption) endpoint {
	opts = append([]idem.ExecuteOption{idem.On(op)}, opts...)
	return func(ctx context.Context, order string) (string, error) {
		return idem.Execute(ctx, order, func(ctx context.Context) (string, error) { return pay(ctx, order) }, opts...)
	}
}

func executing(opts ...idem.ExecuteOption) version {
	return func(p *process) endpoint { return executeOn(p.ordersOp(), p.fulfill, opts...) }
}

// configuredWith is a version whose operation has the options, and whose calls have a fingerprint.
func configuredWith(opts ...idem.OperationOption) version {
	return func(p *process) endpoint { return executeOn(p.ordersOp(opts...), p.fulfill, teaFingerprint) }
}

var (
	teaFingerprint = idem.WithFingerprint("tea")
	orderAsKey     = idem.KeyOf(func(order string) string { return order })
)

func wrapping(name string, key idem.KeyFunc[string], opts ...idem.WrapOption) version {
	return func(p *process) endpoint { return must(idem.Wrap(p.ordersOp(), name, key, p.fulfill, opts...)) }
}

// nestedInARequest makes a version's calls inside a call with Ann's scope, whose key is new every
// time.
func nestedInARequest(inner version) version {
	return func(p *process) endpoint {
		requests := p.op("requests", idem.AtLeastOnce, declines)
		pay := inner(p)
		return func(ctx context.Context, order string) (string, error) {
			handle := func(ctx context.Context) (string, error) { return pay(ctx, order) }
			return idem.Execute(ctx, testenv.UniqueName(), handle, idem.On(requests), idem.WithScope("ann"))
		}
	}
}

// formerScopes declares that the previous version had the same keys under these scopes.
func formerScopes(scopes ...string) idem.Option {
	return idem.WithFormerKey(func(key string, _ []string) (string, []string) { return key, scopes })
}

// hadNoPrincipal is the guide's former key for a deployment that adds a principal.
var hadNoPrincipal = idem.WithFormerKey(func(key string, scopes []string) (string, []string) { return key, scopes[:1] })

// ordersOpWithFormerKey returns the operation for a transport. former is nil if there's no former
// key.
func (p *process) ordersOpWithFormerKey(former idem.Option) *idem.Operation {
	if former == nil {
		return p.ordersOp()
	}
	return must(p.ordersOp().With(former))
}

func principalNamed(name string) idemhttp.Option {
	return idemhttp.WithPrincipal(func(*http.Request) (string, error) { return name, nil })
}

// serving is a version behind the HTTP middleware. former is nil unless its operation has a former
// key.
func serving(path string, former idem.Option, opts ...idemhttp.Option) version {
	return func(p *process) endpoint {
		orders := p.ordersOpWithFormerKey(former)
		protect := must(idemhttp.New(orders, append([]idemhttp.Option{idemhttp.WithLogger(p.log.Logger())}, opts...)...))
		return postingTo(path, protect(http.HandlerFunc(p.serveOrder)))
	}
}

// servingWebhooks is like serving, with the retention that a webhook requires.
func servingWebhooks(path string, former idem.Option, opts ...idemhttp.Option) version {
	return func(p *process) endpoint {
		events := must(p.ordersOpWithFormerKey(former).With(idem.WithRetention(30 * 24 * time.Hour)))
		protect := must(idemhttp.New(events, append([]idemhttp.Option{idemhttp.WithLogger(p.log.Logger())}, opts...)...))
		return postingTo(path, protect(http.HandlerFunc(p.serveOrder)))
	}
}

func (p *process) serveOrder(w http.ResponseWriter, r *http.Request) {
	id, err := p.fulfill(r.Context(), r.Header.Get("X-Order"))
	switch {
	case errors.Is(err, errDeclined):
		w.WriteHeader(http.StatusPaymentRequired)
	case err != nil:
		w.WriteHeader(http.StatusBadGateway)
	default:
		fmt.Fprint(w, id)
	}
}

// postingTo is the client of serveOrder.
func postingTo(path string, handler http.Handler) endpoint {
	return func(ctx context.Context, order string) (string, error) {
		r := httptest.NewRequestWithContext(ctx, http.MethodPost, path, strings.NewReader(fmt.Sprintf(`{"id":%q}`, order)))
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("Idempotency-Key", "key-of-"+order)
		r.Header.Set("X-Order", order)
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)

		switch w.Code {
		case http.StatusOK:
			return w.Body.String(), nil
		case http.StatusPaymentRequired:
			return "", errDeclined
		case http.StatusUnprocessableEntity:
			return "", idem.ErrMismatch
		}
		return "", fmt.Errorf("status %d", w.Code)
	}
}

// handlerTransport passes a client's requests to a handler, without a network.
type handlerTransport struct{ handler http.Handler }

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h.handler.ServeHTTP(w, r)
	return w.Result(), nil
}
