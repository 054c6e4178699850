package idemconnect2

import (
	"google.golang.org/protobuf/proto"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/internal/rpc"
)

// KeyOptions returns the options that select a call's record in [idem.Operation.Inspect], Resolve,
// Correct, or Forget. Pass the full procedure name (or its [WithScope] name) and the principal, or
// "" if there is none.
//
// To resolve a call, pass what the handler would have returned to [idem.Succeeded] or
// [idem.Failed]. Record a failure as an error with a code, or the client receives unknown.
func KeyOptions(procedure, principal string) []idem.KeyOption {
	return rpc.KeyOptions[proto.Message, any](protocol{}, procedure, principal)
}
