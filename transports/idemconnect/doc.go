// Package idemconnect makes unary Connect procedures safe to retry, with all protocols that Connect
// supports. Clients send an idempotency key in the header Idempotency-Key.
//
//	protect, err := idemconnect.Interceptor(map[string]*idem.Operation{
//		paymentsv1connect.PaymentsChargeProcedure: payments,
//	}, idemconnect.WithPrincipal(tenantOf))
//	path, handler := paymentsv1connect.NewPaymentsHandler(server, connect.WithInterceptors(authenticate, protect))
//
// The first call with a key runs the handler. A duplicate gets the stored message, or the stored
// error with its details, and the header Idempotency-Replayed. Headers, trailers and the metadata
// of errors are not stored.
//
// If the client disconnects or its deadline passes, the handler continues, and a retry gets its
// response. So set a timeout inside the handler. Under ExactlyOnce, the context of the handler is cancelled instead.
//
// Calls are duplicates if they have the same procedure, principal and key. An operation from [idem.New]
// needs [WithPrincipal] or [WithoutPrincipal]. Without a principal, all clients share their keys: a client that guesses
// another client's key gets that client's response.
//
// The path prefix under which a handler is mounted makes no difference: if two handlers implement a procedure
// differently, give each handler its own operation.
//
// List connect.WithRecover before the interceptor. Otherwise WithRecover turns a panic into an
// error before the interceptor sees it. Under AtMostOnce, the interceptor then stores that error
// and returns it to duplicates, although the outcome is unknown.
//
// If the client cannot get a response from the handler, it gets an error with a [Reason]. Clients never see the text of an
// [*idem.Error]. A client with [ClientInterceptor] sends a key with each unary call.
package idemconnect
