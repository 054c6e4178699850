package rpc_test

import (
	"context"
	"database/sql"
	"fmt"
	"testing"

	"google.golang.org/grpc/codes"
	pb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/transports/idemgrpc"
)

func TestSuccessWithInvalidUTF8RunsAgainOnlyAfterARollback(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		guarantee         idem.Guarantee
		endOwnTransaction func(*sql.Tx) error
		wantRuns          int64
	}{
		"AtLeastOnce":             {guarantee: idem.AtLeastOnce, wantRuns: 1},
		"AtMostOnce":              {guarantee: idem.AtMostOnce, wantRuns: 1},
		"ExactlyOnce":             {guarantee: idem.ExactlyOnce, wantRuns: 2},
		"committed transaction":   {guarantee: idem.AtLeastOnce, endOwnTransaction: (*sql.Tx).Commit, wantRuns: 1},
		"rolled back transaction": {guarantee: idem.AtLeastOnce, endOwnTransaction: (*sql.Tx).Rollback, wantRuns: 2},
	} {
		for _, p := range []protocol{nativeGRPC, "connect-json", "connect-grpc", "connect2-json", "connect2-grpc"} {
			t.Run(fmt.Sprint(name, "/", p), func(t *testing.T) {
				t.Parallel()
				store, db := allstores.SQL(t, testenv.SQLite)
				var opts []idem.OperationOption
				if c.endOwnTransaction != nil {
					opts = append(opts, idem.WithOwnTransaction())
				}
				s := p.serve(t, operation(t, store, c.guarantee, opts...))
				s.handle = func(ctx context.Context, _ *pb.SimpleRequest) (*pb.SimpleResponse, error) {
					cutName := &pb.SimpleResponse{Username: "Zoë"[:3]}
					if c.endOwnTransaction == nil {
						return cutName, nil
					}
					tx, err := db.BeginTx(ctx, nil)
					if err != nil {
						return nil, err
					}
					defer tx.Rollback() //nolint:errcheck // it usually ended already
					if _, err := store.(*idemsql.Store).Enlist(ctx, tx); err != nil {
						return nil, err
					}
					return cutName, c.endOwnTransaction(tx)
				}

				if first := s.call("k", "500"); first.status.Code() == codes.OK {
					t.Fatal("got a success, want an error, because the response can't be sent")
				}
				retry := s.call("k", "500")
				if got := s.runs.Load(); got != c.wantRuns {
					t.Errorf("got %d runs, want %d", got, c.wantRuns)
				}
				if c.wantRuns == 1 {
					retry.wantProblem(t, codes.AlreadyExists, idemgrpc.ResponseOmitted, false)
				}

				failed, err := admin.New(store, nil).List(t.Context(), admin.ListParams{Status: admin.Failed})
				if err != nil || len(failed.Records) > 0 {
					t.Errorf("got %d failed records and %v, want none, or an operator may repeat the call", len(failed.Records), err)
				}
			})
		}
	}
}
