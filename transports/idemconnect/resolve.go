package idemconnect

import (
	"connectrpc.com/connect"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/internal/rpc"
)

// KeyOptions returns the options to pass to [idem.Operation.Inspect], Resolve, Correct or Forget to
// select the record of a call. Pass the full name of the procedure, or the name given to [WithScope],
// and the principal, or "" if there is none. [idem.Succeeded] and [idem.Failed] take what the handler
// returns.
func KeyOptions(procedure, principal string) []idem.KeyOption {
	return rpc.KeyOptions[connect.AnyRequest, connect.AnyResponse](protocol{}, procedure, principal)
}
