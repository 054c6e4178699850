package idemgrpc

import "github.com/idem-go/idem/transports/internal/rpc"

// Response is the stored form of a handler's response or status.
//
// Deprecated: to record an outcome, pass the handler's own message to idem.Succeeded.
type Response = rpc.Response
