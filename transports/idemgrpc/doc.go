// Package idemgrpc makes unary gRPC methods safe to retry. Clients send an idempotency key in the
// metadata entry idempotency-key.
//
//	protect, err := idemgrpc.UnaryServerInterceptor(map[string]*idem.Operation{
//		pb.Payments_Charge_FullMethodName: payments,
//	}, idemgrpc.WithPrincipal(tenantOf))
//	server := grpc.NewServer(grpc.ChainUnaryInterceptor(recoverer, authenticate, protect))
//
// The first call with a key runs the handler. A duplicate gets the stored message, or the stored
// status with its details, and the header idempotency-replayed. Headers and trailers that the
// handler sets are not stored.
//
// If the client disconnects or its deadline passes, the handler continues, and a retry gets its
// response. So set a timeout inside the handler. Under ExactlyOnce, the context of the handler is cancelled instead.
//
// Calls are duplicates if they have the same method, principal and key. An operation from [idem.New]
// needs [WithPrincipal] or [WithoutPrincipal]. Without a principal, all clients share their keys: a client that guesses
// another client's key gets that client's response.
//
// If two servers implement a method differently, give each server its own operation.
//
// If the client cannot get a response from the handler, it gets a status with a [Reason]. Clients never see the text of an
// [*idem.Error]. A client with [UnaryClientInterceptor] sends a key with each unary call.
package idemgrpc
