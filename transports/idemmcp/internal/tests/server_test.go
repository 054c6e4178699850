package tests_test

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/jmoiron/sqlx"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	_ "modernc.org/sqlite"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/leaks"
	"github.com/idem-go/idem/transports/idemmcp"
)

// childProcess is an environment variable that makes the test binary run a server.
const childProcess testenv.Child[*paymentServer] = "IDEM_TEST_MCP_SERVER"

func TestMain(m *testing.M) {
	childProcess.Main(func(s *paymentServer) error { return s.run(context.Background()) })
	testenv.UseMemory()
	leaks.VerifyTestMain(m)
}

// paymentServer is a server with the protected tool "pay" and two helper tools: "started" returns
// when "pay" has begun, and "finish" lets "pay" end.
type paymentServer struct {
	Transport string         `json:"transport"` // stdio or http
	Database  string         `json:"database"`
	Guarantee idem.Guarantee `json:"guarantee"`
	Waits     bool           `json:"waits"` // pay waits for finish
	Dies      bool           `json:"dies"`  // the server kills itself after the effect of the first payment

	db              *sqlx.DB
	started, finish chan struct{}
}

type payment struct {
	Amount int `json:"amount"`
}

type receipt struct {
	ID     string `json:"id"`
	Amount int    `json:"amount"`
}

// run serves until its client disconnects.
func (s *paymentServer) run(ctx context.Context) (err error) {
	if s.db, err = sqlx.Open("sqlite", s.Database); err != nil {
		return err
	}
	defer s.db.Close()
	var store driver.Driver
	if store, err = idemsql.Open(ctx, s.db); err != nil {
		return err
	}
	if s.Dies {
		store = faults.WithLapsedLeases(store)
	}
	payments, err := idem.New("payments", store, s.Guarantee)
	if err != nil {
		return err
	}
	s.started, s.finish = make(chan struct{}, 1), make(chan struct{})
	server := mcp.NewServer(&mcp.Implementation{Name: "payments"}, nil)
	err = idemmcp.AddTool(server, &mcp.Tool{Name: "pay"}, payments, s.pay, idemmcp.WithStatusTool("payment_status"), idemmcp.WithoutPrincipal())
	if err != nil {
		return err
	}
	addFunc(server, "started", func() { <-s.started })
	addFunc(server, "finish", func() { close(s.finish) })
	if s.Transport == "stdio" {
		return server.Run(ctx, &mcp.StdioTransport{})
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	fmt.Fprintln(os.Stdout, listener.Addr())
	return http.Serve(listener, mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, nil))
}

func addFunc(server *mcp.Server, name string, f func()) {
	mcp.AddTool(server, &mcp.Tool{Name: name}, func(context.Context, *mcp.CallToolRequest, any) (*mcp.CallToolResult, any, error) {
		f()
		return nil, nil, nil
	})
}

// pay has one effect: it writes a row with the key of the call.
func (s *paymentServer) pay(ctx context.Context, _ *mcp.CallToolRequest, p payment) (*mcp.CallToolResult, receipt, error) {
	run, _ := idem.FromContext(ctx)
	insert := s.db.ExecContext
	if tx, ok := idemsql.Tx(ctx); ok {
		insert = tx.ExecContext
	}
	if _, err := insert(ctx, "INSERT INTO effects (key) VALUES (?)", run.Key()); err != nil {
		return nil, receipt{}, err
	}
	if s.Dies {
		testenv.Die()
	}
	if s.Waits {
		s.started <- struct{}{}
		<-s.finish
	}
	return nil, receipt{ID: "receipt for " + run.Key(), Amount: p.Amount}, nil
}

// start starts the server in a separate process, and connects a client.
func (s *paymentServer) start(t *testing.T) *mcp.ClientSession {
	t.Helper()
	cmd := childProcess.Command(t, s)
	cmd.Stderr = os.Stderr
	if s.Transport == "stdio" {
		return connect(t, &mcp.CommandTransport{Command: cmd})
	}
	out, err := cmd.StdoutPipe()
	testenv.Must(t, err)
	testenv.Must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	address, err := bufio.NewReader(out).ReadString('\n')
	testenv.Must(t, err)

	// Tests kill this server and start the next one on another port, so reconnecting would only
	// delay the error.
	transport := overHTTP("http://" + strings.TrimSpace(address))
	transport.MaxRetries = -1
	return connect(t, transport)
}

// newDatabase creates a database with a table of effects. It returns the address, and a function
// that lists the effects.
func newDatabase(t *testing.T) (dsn string, effects func() []string) {
	t.Helper()
	dsn = idemsql.SQLiteDSN(testenv.Backend(t, testenv.SQLite))
	db := sqlx.MustOpen("sqlite", dsn)
	t.Cleanup(func() { _ = db.Close() })
	db.MustExec("CREATE TABLE effects (key TEXT)")
	return dsn, func() (keys []string) {
		testenv.Must(t, db.Select(&keys, "SELECT key FROM effects"))
		return keys
	}
}
