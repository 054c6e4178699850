package recipes_test

// This file follows deploy-a-change.md's advice for adding WithKeyField to a running service.

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"

	"connectrpc.com/connect"
	testpb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/idemconnect"
)

var readsKeyField = idemconnect.WithKeyField("response_status.message")

// clientKeys returns the keys that a client sends for an order.
type clientKeys func(order string) (field, header string)

func sameKeyInBoth(order string) (field, header string)   { return order, order }
func keyInHeaderOnly(order string) (field, header string) { return "", order }
func differentKeys(order string) (field, header string)   { return order, "header-" + order }

func servingClientsWith(keys clientKeys, opts ...idemconnect.Option) version {
	return func(p *process) endpoint {
		pay := func(ctx context.Context, request *testpb.SimpleRequest) (*testpb.SimpleResponse, error) {
			id, err := p.fulfill(ctx, string(request.GetPayload().GetBody()))
			if errors.Is(err, errDeclined) {
				return nil, connect.NewError(connect.CodeNotFound, err) // a final code that idem never sends
			}
			return &testpb.SimpleResponse{ServerId: id}, err
		}
		protect := must(idemconnect.Interceptor(map[string]*idem.Operation{oldProcedure: p.ordersOp()},
			append([]idemconnect.Option{annOverConnect, idemconnect.WithLogger(p.log.Logger())}, opts...)...))
		transport := handlerTransport{connect.NewUnaryHandlerSimple(oldProcedure, pay, connect.WithInterceptors(protect))}
		client := connect.NewClient[testpb.SimpleRequest, testpb.SimpleResponse](&http.Client{Transport: transport}, "http://localhost"+oldProcedure)

		return func(ctx context.Context, order string) (string, error) {
			field, header := keys(order)
			request := connect.NewRequest(&testpb.SimpleRequest{Payload: &testpb.Payload{Body: []byte(order)}})
			if field != "" {
				request.Msg.ResponseStatus = &testpb.EchoStatus{Message: field}
			}
			request.Header().Set(idemconnect.KeyHeader, header)
			response, err := client.CallUnary(ctx, request)
			if connect.CodeOf(err) == connect.CodeNotFound {
				return "", errDeclined
			}
			if err != nil {
				return "", err
			}
			return response.Msg.GetServerId(), nil
		}
	}
}

func TestKeyFieldKeepsRecordsUnlessItDiffersFromTheHeader(t *testing.T) {
	t.Parallel()
	expectNoHarm(t, map[string]deployment{
		"the same key":   {servingClientsWith(sameKeyInBoth), servingClientsWith(sameKeyInBoth, readsKeyField)},
		"a rollback":     {servingClientsWith(sameKeyInBoth, readsKeyField), servingClientsWith(sameKeyInBoth)},
		"an empty field": {servingClientsWith(keyInHeaderOnly), servingClientsWith(keyInHeaderOnly, readsKeyField)},
	})
	expectHarm(t, everyOrderRunsAgain, everyOrderRunsAgain, map[string]deployment{
		"different keys":                 {servingClientsWith(differentKeys), servingClientsWith(differentKeys, readsKeyField)},
		"a rollback with different keys": {servingClientsWith(differentKeys, readsKeyField), servingClientsWith(differentKeys)},
	})
}

func TestClientsPrepareForAKeyFieldOnlyInNewRequests(t *testing.T) {
	t.Parallel()
	sameKeyIfNew := func(order string) (field, header string) {
		if strings.HasSuffix(order, "new") {
			return sameKeyInBoth(order)
		}
		return differentKeys(order)
	}
	old := servingClientsWith(differentKeys)

	expectNoHarm(t, map[string]deployment{"new requests": {old, servingClientsWith(sameKeyIfNew)}})
	expectHarm(t, everyOrderRunsAgain, everyOrderRunsAgain, map[string]deployment{"retries too": {old, servingClientsWith(sameKeyInBoth)}})
}
