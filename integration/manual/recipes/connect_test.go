package recipes_test

// This file follows serve-rpc.md on a Connect procedure that's already in use.

import (
	"context"
	"errors"
	"net/http"
	"testing"

	"connectrpc.com/connect"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/protobuf/proto"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/idemconnect"
)

const (
	oldProcedure = testpb.TestService_UnaryCall_FullMethodName
	newProcedure = testpb.TestService_CacheableUnaryCall_FullMethodName
)

var annOverConnect = idemconnect.WithPrincipal(func(context.Context, connect.AnyRequest) (string, error) { return "ann", nil })

func servingConnect(procedure string, former idem.Option, opts ...idemconnect.Option) version {
	return servingConnectWith[testpb.SimpleRequest](procedure, former, opts...)
}

// servingConnectWith is a version whose request message is an empty Request.
func servingConnectWith[Request any](procedure string, former idem.Option, opts ...idemconnect.Option) version {
	return func(p *process) endpoint {
		pay := func(ctx context.Context, request *connect.Request[Request]) (*connect.Response[testpb.SimpleResponse], error) {
			id, err := p.fulfill(ctx, request.Header().Get(idemconnect.KeyHeader))
			if errors.Is(err, errDeclined) {
				return nil, connect.NewError(connect.CodeInvalidArgument, err)
			}
			return connect.NewResponse(&testpb.SimpleResponse{ServerId: id}), err
		}
		logged := append([]idemconnect.Option{idemconnect.WithLogger(p.log.Logger())}, opts...)
		protect := must(idemconnect.Interceptor(map[string]*idem.Operation{procedure: p.ordersOpWithFormerKey(former)}, logged...))
		transport := handlerTransport{connect.NewUnaryHandler(procedure, pay, connect.WithInterceptors(protect))}
		client := connect.NewClient[Request, testpb.SimpleResponse](&http.Client{Transport: transport}, "http://localhost"+procedure,
			connect.WithInterceptors(must(idemconnect.ClientInterceptor(idemconnect.ForAllProcedures()))))

		return func(ctx context.Context, order string) (string, error) {
			request := connect.NewRequest(new(Request))
			request.Header().Set(idemconnect.KeyHeader, order)
			response, err := client.CallUnary(ctx, request)
			if connect.CodeOf(err) == connect.CodeInvalidArgument {
				return "", errDeclined
			}
			if err != nil {
				return "", err
			}
			return response.Msg.GetServerId(), nil
		}
	}
}

func TestRenamedProcedureKeepsItsRecordsOnlyWithTheSameMessageTypes(t *testing.T) {
	t.Parallel()
	old := servingConnect(oldProcedure, nil, annOverConnect)
	oldName := idemconnect.WithScope(oldProcedure, newProcedure)

	expectNoHarm(t, map[string]deployment{"the same types": {old, servingConnect(newProcedure, nil, annOverConnect, oldName)}})
	expectMismatches(t, map[string]deployment{"another request type": {old, servingConnectWith[testpb.Empty](newProcedure, nil, annOverConnect, oldName)}})
}

func TestProceduresFirstPrincipalNeedsAFormerKey(t *testing.T) {
	t.Parallel()
	old := servingConnect(oldProcedure, nil, idemconnect.WithoutPrincipal())

	expectHarm(t, everyOrderRunsAgain, everyOrderRunsAgain, map[string]deployment{
		"the principal alone": {old, servingConnect(oldProcedure, nil, annOverConnect)},
	})
	expectNoHarm(t, map[string]deployment{
		"WithFormerKey": {old, servingConnect(oldProcedure, hadNoPrincipal, annOverConnect)},
	})
}

func TestProcedureWithANewFingerprintRejectsEarlierOrders(t *testing.T) {
	t.Parallel()
	itemAlone := idemconnect.WithFingerprint(func(context.Context, proto.Message) ([]byte, error) { return []byte("tea"), nil })
	expectMismatches(t, map[string]deployment{
		"WithFingerprint": {servingConnect(oldProcedure, nil, annOverConnect), servingConnect(oldProcedure, nil, annOverConnect, itemAlone)},
	})
}
