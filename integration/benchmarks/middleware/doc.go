// Package middleware compares the HTTP middleware with handlers without a middleware, and with
// other idempotency middlewares for Go. It is a separate module, so that the other modules of
// idem do not depend on these middlewares.
//
//	go test -bench=. -benchtime=20x
package middleware
