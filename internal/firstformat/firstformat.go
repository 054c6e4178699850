// Package firstformat has what stores tell package idem about records of the first format.
// That format kept the keys of wrapped functions and HTTP routes in other scopes; see
// idem.WithFirstFormat.
package firstformat

import (
	"context"

	"github.com/idem-go/idem/driver"
)

// Store is a driver that knows whether it was used with the first format.
type Store interface {
	// MayHaveFirstFormat returns false if it is certain that the store has no record of the first
	// format. Once the answer is known, it sends no request.
	MayHaveFirstFormat(ctx context.Context) bool
}

// Judge is a [Store] that can be asked about a record.
type Judge interface {
	// IsFirstFormat reports whether a record without an owner is one of the first format. It returns an
	// error if it cannot tell.
	IsFirstFormat(ctx context.Context, r driver.Record) (bool, error)
}

// TypeNames returns the names under which the first format stored results of the named type.
func TypeNames(name string) []string {
	const transports = "github.com/idem-go/idem/transports/"
	if name == transports+"internal/rpc.Response" {
		return []string{transports + "idemgrpc.Response", transports + "idemconnect.Response"}
	}
	return nil
}
