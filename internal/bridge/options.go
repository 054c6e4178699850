package bridge

import "github.com/idem-go/idem/internal/identity"

// NamedScope is implemented by an option that transports pass to idem.Operation.With. It says that
// the first scope of each call names a handler. Only the further scopes identify the caller.
type NamedScope interface{ FirstScopeIsName() }

// FirstFormatOption is an option of a call that knows where the first format kept the record of the call.
type FirstFormatOption interface {
	// FirstFormatAddresses returns the places to look at, given the present key and scopes.
	FirstFormatAddresses(present identity.Address) []identity.Address
}

// FirstFormatInput is the input of a wrapped function that had another key in the first format.
type FirstFormatInput interface {
	// FirstFormatKey returns the former key, given the present one.
	FirstFormatKey(key string) string
}
