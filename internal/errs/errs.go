// Package errs has the errors with which this repository's drivers describe a failed commit, and a way to wrap a sentinel without
// printing it. It also has errors.AsType for Go 1.25, the oldest version that idem supports.
package errs

import "errors"

// As returns the first error of type E in the tree of err, as [errors.As] finds it.
func As[E error](err error) (E, bool) {
	if found, ok := err.(E); ok || err == nil { //nolint:errorlint // the usual cases need no allocation
		return found, ok
	}

	var found E
	ok := errors.As(err, &found)
	return found, ok
}
