// Package doors tests that package idemtest finds the same mistakes behind every door: each router, real servers of HTTP,
// gRPC and Connect, and a queue.
package doors
