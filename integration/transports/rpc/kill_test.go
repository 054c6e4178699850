package rpc_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/transports/idemgrpc"
)

// childProcess is an environment variable that makes the test binary run a server.
const childProcess testenv.Child[task] = "IDEM_TEST_GRPC_SERVER"

// task describes the server that a child process runs.
type task struct {
	Address   string          `json:"address"`
	Where     allstores.Place `json:"where"`
	Guarantee idem.Guarantee  `json:"guarantee"`
	Dies      bool            `json:"dies"` // the server kills itself after the effect of its first call
}

func (do task) serve() error {
	store, err := do.Where.Connect(context.Background())
	if err != nil {
		return err
	}
	d := store.Driver
	if do.Dies {
		d = faults.WithLapsedLeases(d)
	}
	op, err := idem.New("payments", d, do.Guarantee, idem.WithWait(time.Minute))
	if err != nil {
		return err
	}
	protect, err := idemgrpc.UnaryServerInterceptor(map[string]*idem.Operation{unary: op}, idemgrpc.WithoutPrincipal())
	if err != nil {
		return err
	}
	server := grpc.NewServer(grpc.UnaryInterceptor(protect))
	pb.RegisterTestServiceServer(server, &payments{do: do, db: store.DB})
	l, err := net.Listen("tcp", do.Address)
	if err != nil {
		return err
	}
	return server.Serve(l)
}

// payments is a service that writes a row with the call's key each time its handler runs.
type payments struct {
	pb.UnimplementedTestServiceServer

	do task
	db *sqlx.DB
}

func (p *payments) UnaryCall(ctx context.Context, _ *pb.SimpleRequest) (*pb.SimpleResponse, error) {
	md, _ := metadata.FromIncomingContext(ctx)
	run := p.db.ExecContext
	if tx, ok := idemsql.Tx(ctx); ok {
		run = tx.ExecContext
	}
	insert := "INSERT INTO " + p.do.Where.Table + "_effects (id) VALUES ('" + md.Get(idemgrpc.KeyEntry)[0] + "')"
	if _, err := run(ctx, insert); err != nil {
		return nil, err
	}
	if p.do.Dies {
		testenv.Die()
	}
	return response("charged"), nil
}

// TestCallSurvivesTheDeathOfItsServer makes one call with a client that has a retry policy. Its
// server is killed after the effect and started again.
func TestCallSurvivesTheDeathOfItsServer(t *testing.T) {
	t.Parallel()
	for _, name := range []testenv.Name{testenv.SQLite, testenv.Postgres} {
		for g, want := range map[idem.Guarantee]struct {
			effects int
			code    codes.Code
		}{
			idem.AtLeastOnce: {2, codes.OK}, idem.AtMostOnce: {1, codes.FailedPrecondition}, idem.ExactlyOnce: {1, codes.OK},
		} {
			t.Run(fmt.Sprintf("%s/%v", name, g), func(t *testing.T) {
				t.Parallel()
				do := task{Where: allstores.NewPlace(t, name), Guarantee: g, Dies: true, Address: testenv.Address(t)}
				db := do.Where.Open(t).DB
				t.Cleanup(func() { db.MustExec("DROP TABLE " + do.Where.Table + "_effects") })
				db.MustExec("CREATE TABLE " + do.Where.Table + "_effects (id TEXT)")

				died := childProcess.Start(t, do)
				do.Dies = false
				conn, err := grpc.NewClient(do.Address, dialOptions()...)
				testenv.Must(t, err)
				t.Cleanup(func() { _ = conn.Close() })
				over := make(chan error, 1)
				go func() {
					_, err := pb.NewTestServiceClient(conn).UnaryCall(t.Context(), request("500"))
					over <- err
				}()
				<-died
				childProcess.Start(t, do)
				if err := <-over; status.Code(err) != want.code {
					t.Errorf("got %v, want the code %v", err, want.code)
				}
				var keys []string
				testenv.Must(t, db.Select(&keys, "SELECT id FROM "+do.Where.Table+"_effects"))
				if len(keys) != want.effects || strings.Count(strings.Join(keys, " "), keys[0]) != want.effects {
					t.Errorf("the effects are %q, want %d with the same key", keys, want.effects)
				}
			})
		}
	}
}
