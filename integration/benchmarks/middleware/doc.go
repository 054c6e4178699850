// Package middleware compares the HTTP middleware with handlers without a middleware, and with
// other idempotency middlewares for Go. It's part of the integration module, so that the
// released modules don't depend on them.
//
//	go test -bench=. -benchtime=20x
package middleware
