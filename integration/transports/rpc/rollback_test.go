package rpc_test

import (
	"context"
	"testing"

	"google.golang.org/grpc/codes"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/status"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

func TestMarkedStatusRollsBackWhateverItsCode(t *testing.T) {
	t.Parallel()
	for name, mark := range map[string]func(error) error{"Permanent": idem.Permanent, "Transient": idem.Transient} {
		for p, declined := range map[protocol]error{
			nativeGRPC: status.Error(codes.FailedPrecondition, "declined"),
			"connect":  connectError(status.Error(codes.FailedPrecondition, "declined")),
		} {
			s := p.serve(t, operation(t, allstores.Open(t, testenv.SQLite), idem.ExactlyOnce), withRollback(isInternal))
			s.handle = func(ctx context.Context, _ *pb.SimpleRequest) (*pb.SimpleResponse, error) {
				// This statement fails if an earlier run committed.
				tx, _ := idemsql.Tx(ctx)
				if _, err := tx.ExecContext(ctx, "CREATE TABLE declines (n integer)"); err != nil {
					return nil, err
				}
				return nil, mark(declined)
			}
			for range 2 {
				if a := s.call("k", "500"); a.status.Code() != codes.FailedPrecondition || a.replayed {
					t.Errorf("%s over %s: got %+v, want a decline that isn't a replay", name, p, a)
				}
			}
		}
	}
}
