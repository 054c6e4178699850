// Package failure finds out what an error of a database, a broker or a service means. It recognises
// errors by their methods, codes and texts, so that it need not import their clients.
//
// The catalogue is closed: it can never be complete, and programs rely on what it says today. For any
// further error, a program states the kind itself.
package failure

import (
	"reflect"
	"strings"
)

// Kind says what an error means.
type Kind uint8

// The kinds.
const (
	Other       Kind = iota // not a known error
	Refused                 // another transaction or the state of the server blocks the request; nothing took effect, and a retry may succeed
	Full                    // there is no space for new data; nothing took effect
	TooLarge                // the data is larger than the database allows
	Constraint              // the data violates a constraint
	Unavailable             // the database cannot serve the request now; it is not known whether anything took effect
	Denied                  // the login was refused (PostgreSQL), or the user lacks a permission (Redis); other missing permissions are Wrong
	Aborted                 // an earlier statement of the transaction has failed, so the transaction accepts no more statements
	Lost                    // the connection is lost, along with its uncommitted work
	Wrong                   // the program uses the database incorrectly
	Rejected                // the server has understood the request, and its answer is no
)

// findInChain calls f for err and the errors that it wraps, in the order of [errors.As], until f
// returns true.
func findInChain[T any](err error, f func(error) (T, bool)) (found T, ok bool) {
	if err == nil {
		return found, false
	}
	if found, ok = f(err); ok {
		return found, true
	}
	switch u := err.(type) { //nolint:errorlint // find itself unwraps the errors
	case interface{ Unwrap() error }:
		return findInChain(u.Unwrap(), f)
	case interface{ Unwrap() []error }:
		for _, err := range u.Unwrap() {
			if found, ok = findInChain(err, f); ok {
				return found, true
			}
		}
	}
	return found, false
}

// DeclaredIn reports whether the type of v is declared in one of the packages, or in a
// package below one of them.
func DeclaredIn(v any, paths ...string) bool {
	t := reflect.TypeOf(v)
	for t != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t == nil {
		return false
	}
	for _, path := range paths {
		if t.PkgPath() == path || strings.HasPrefix(t.PkgPath(), path+"/") {
			return true
		}
	}
	return false
}
