// Package echo stands for the router of that name, which this module doesn't require.
package echo

type MiddlewareFunc func()
