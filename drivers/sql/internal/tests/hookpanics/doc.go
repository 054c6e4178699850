// Package hookpanics tests a client that panics. It has no check for leaked goroutines, because
// database/sql never releases a lock that such a panic interrupts.
package hookpanics
