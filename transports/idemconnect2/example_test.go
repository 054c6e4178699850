package idemconnect2_test

import (
	"context"
	"fmt"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connectinprocess"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/idem-go/idem"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/transports/idemconnect2"
)

// A client calls a procedure twice with the same key.
func ExampleInterceptor() {
	charge := connect.Spec{Procedure: "/shop.v1.Payments/Charge"} // from your generated code
	store, _ := idemmemory.New()
	payments, _ := idem.New("payments", store, idem.AtLeastOnce)
	protect, err := idemconnect2.Interceptor(map[string]*idem.Operation{charge.Procedure: payments}, idemconnect2.WithoutPrincipal())
	if err != nil {
		fmt.Println(err)
		return
	}
	server := connect.NewServer(protect)
	server.Register(connect.Method{Spec: charge, Handler: func(_ context.Context, _ connect.Spec, stream connect.ServerStream) error {
		// This can run again after a crash, so a real payment needs idem.Attempt.StepKey and
		// idem.WithRerunWindow.
		fmt.Println("charging the card")
		return stream.Send(wrapperspb.String("receipt 1"))
	}})

	client := connect.NewClient(connectinprocess.New(server))
	ctx, call := connect.NewClientContext(context.Background())
	call.RequestHeader().Set(idemconnect2.KeyHeader, "pay-42")
	for range 2 {
		var receipt wrapperspb.StringValue
		if err := client.CallUnary(ctx, charge, wrapperspb.Int64(500), &receipt); err != nil {
			fmt.Println(err)
			return
		}
		fmt.Printf("%s %q\n", receipt.GetValue(), call.ResponseHeader().Get(idemconnect2.ReplayedHeader))
	}
	// Output:
	// charging the card
	// receipt 1 ""
	// receipt 1 "true"
}
