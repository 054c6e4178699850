// Package firstformat lets stores tell idem about records in the first format, which used
// different scopes for the keys of wrapped functions and HTTP routes. See idem.WithFirstFormat.
//
// The SQL and Redis drivers put a [Detector] in their traits, and package former asks it. No other
// driver in this repository has records in that format.
package firstformat

import (
	"context"

	"github.com/idem-go/idem/driver"
)

// Detector knows whether a store was used with the first format. It's safe for concurrent use.
type Detector interface {
	// MayHaveRecords returns false if the store definitely has no records in the first format. Once
	// it knows the result, it sends no more requests.
	MayHaveRecords(ctx context.Context) bool
	// Recognizes reports whether a record without an owner is in the first format. It returns an
	// error if it can't tell.
	Recognizes(ctx context.Context, r driver.Record) (bool, error)
}

// TypeNames returns the names under which the first format stored results of the named type.
func TypeNames(name string) []string {
	const transports = "github.com/idem-go/idem/transports/"
	if name == transports+"internal/rpc.Response" {
		return []string{transports + "idemgrpc.Response", transports + "idemconnect.Response"}
	}
	return nil
}
