// Package api imitates how the strict servers of oapi-codegen and ogen register routes, call
// middleware, and write responses. The real generators write a package for one router, whereas this
// one serves them all.
//
// The API has two operations. createPayment calls a [Service], and createQuote always succeeds.
package api

import (
	"context"
	"encoding/json"
	"net/http"
)

// Payment is the body of createPayment's request and response.
type Payment struct {
	Amount int `json:"amount"`
}

// Service implements createPayment. Its status stands for one of the operation's typed responses.
type Service func(ctx context.Context, p Payment) (status int, err error)

// MiddlewareFunc is middleware for net/http and chi.
type MiddlewareFunc func(http.Handler) http.Handler

// StdHTTPServerOptions configures [HandlerWithOptions].
type StdHTTPServerOptions struct {
	// BaseRouter is an *http.ServeMux by default. Pass a chi router to imitate ChiServerOptions.
	BaseRouter  Router
	Middlewares []MiddlewareFunc
}

// Router is what [http.ServeMux] and chi's router have in common.
type Router interface {
	http.Handler
	Handle(pattern string, handler http.Handler)
}

// Handler returns a server without middleware.
func Handler(service Service) http.Handler {
	return HandlerWithOptions(service, StdHTTPServerOptions{})
}

// HandlerWithOptions returns a server that wraps the handler in its middleware anew for each
// request.
func HandlerWithOptions(service Service, options StdHTTPServerOptions) http.Handler {
	router := options.BaseRouter
	if router == nil {
		router = http.NewServeMux()
	}
	register := func(pattern string, operation http.HandlerFunc) {
		router.Handle(pattern, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			var handler http.Handler = operation
			for _, middleware := range options.Middlewares {
				handler = middleware(handler)
			}
			handler.ServeHTTP(w, r)
		}))
	}
	register("POST /accounts/{id}/payments", func(w http.ResponseWriter, r *http.Request) { service.serve(r.Context(), w, r) })
	register("POST /quotes", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusOK) })
	return router
}

// NewServer imitates ogen's server, which checks the credentials after it finds the operation.
func NewServer(service Service, security func(*http.Request) (string, error)) (http.Handler, error) {
	checkSecurity := func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if _, err := security(r); err != nil {
				http.Error(w, err.Error(), http.StatusUnauthorized)
				return
			}
			next.ServeHTTP(w, r)
		})
	}
	return HandlerWithOptions(service, StdHTTPServerOptions{Middlewares: []MiddlewareFunc{checkSecurity}}), nil
}

// serve calls the service with ctx, which isn't the request's context on every router.
func (s Service) serve(ctx context.Context, w http.ResponseWriter, r *http.Request) {
	var p Payment
	if err := json.NewDecoder(r.Body).Decode(&p); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	status, err := s(ctx, p)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	if err := json.NewEncoder(w).Encode(p); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}
