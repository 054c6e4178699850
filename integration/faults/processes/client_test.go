package processes_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"
	_ "modernc.org/sqlite"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
	idemclient "github.com/idem-go/idem/transports/idemhttp/client"
)

// serverProcess is an environment variable that makes the test binary run a server, on the socket
// that it inherits as file 3.
const serverProcess testenv.Child[crashingServer] = "IDEM_TEST_SERVE"

// crashingServer describes a server that kills itself the first time that it reaches a certain
// point.
type crashingServer struct {
	Database  string         `json:"database"`
	Guarantee idem.Guarantee `json:"guarantee"`
	DieAt     string         `json:"dieAt"`
}

const (
	afterTheEffect = "after the effect"
	beforeTheReply = "before the reply"
)

func serveUntilCrash(c crashingServer) error {
	db, err := sqlx.Open("sqlite", idemsql.SQLiteDSN(c.Database))
	check(err)
	store, err := idemsql.Open(context.Background(), db)
	check(err)
	var d driver.Driver = store
	if c.first() {
		d = faults.WithLapsedLeases(store)
	}
	op, err := idem.New("payments", d, c.Guarantee)
	check(err)
	check(op.Verify(context.Background()))
	protect, err := idemhttp.New(op, idemhttp.WithoutPrincipal(), idemhttp.WithLogger(slog.New(slog.DiscardHandler)))
	check(err)
	listener, err := net.FileListener(os.NewFile(3, "socket"))
	check(err)
	return http.Serve(listener, c.repliesLost(protect(c.pay(db))))
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// pay has one effect: it writes a row. Under ExactlyOnce it does that in the transaction of the
// call.
func (c crashingServer) pay(db *sqlx.DB) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		const insert = "INSERT INTO effects (key) VALUES ('k')"
		var err error
		if tx, ok := idemsql.Tx(r.Context()); ok {
			_, err = tx.ExecContext(r.Context(), insert)
		} else {
			_, err = db.ExecContext(r.Context(), insert)
		}
		check(err)
		c.die(afterTheEffect)
		w.WriteHeader(http.StatusCreated)
		_, _ = io.WriteString(w, "paid")
	}
}

// repliesLost kills the server when the outcome is stored and the response is not sent yet.
func (c crashingServer) repliesLost(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if c.DieAt == beforeTheReply && c.first() {
			next.ServeHTTP(httptest.NewRecorder(), r)
			c.die(beforeTheReply)
		}
		next.ServeHTTP(w, r)
	})
}

func (c crashingServer) first() bool {
	_, err := os.Stat(c.Database + ".died")
	return err != nil
}

func (c crashingServer) die(here string) {
	if c.DieAt == here && c.first() {
		check(os.WriteFile(c.Database+".died", nil, 0o600))
		testenv.Die()
	}
}

// supervise runs the server, and starts it again when it has died, until the test ends.
func (c crashingServer) supervise(t *testing.T) (url string) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testenv.Must(t, err)
	socket, err := listener.(*net.TCPListener).File()
	testenv.Must(t, err)
	start := func() *exec.Cmd {
		cmd := serverProcess.Command(t, c)
		cmd.ExtraFiles = []*os.File{socket}
		cmd.Stderr = os.Stderr
		testenv.Must(t, cmd.Start())
		return cmd
	}
	cmd := start()
	var over sync.WaitGroup
	over.Go(func() {
		for t.Context().Err() == nil {
			_ = cmd.Wait()
			if t.Context().Err() == nil {
				cmd = start()
			}
		}
	})
	t.Cleanup(func() { over.Wait(); _ = socket.Close(); _ = listener.Close() })
	return "http://" + listener.Addr().String()
}

func TestRequestIsRepeatedAfterItsServerDied(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		dieAt     string
		guarantee idem.Guarantee
		status    int
		replayed  string
		effects   int
	}{
		{afterTheEffect, idem.AtLeastOnce, http.StatusCreated, "", 2}, // AtLeastOnce can run a function twice
		{afterTheEffect, idem.AtMostOnce, http.StatusConflict, "", 1}, // the outcome is unknown
		{afterTheEffect, idem.ExactlyOnce, http.StatusCreated, "", 1},
		{beforeTheReply, idem.AtLeastOnce, http.StatusCreated, "true", 1},
		{beforeTheReply, idem.AtMostOnce, http.StatusCreated, "true", 1},
		{beforeTheReply, idem.ExactlyOnce, http.StatusCreated, "true", 1},
	} {
		t.Run(fmt.Sprintf("%s/%v", row.dieAt, row.guarantee), func(t *testing.T) {
			t.Parallel()
			database := filepath.Join(t.TempDir(), "idem.db")
			db := sqlx.MustOpen("sqlite", idemsql.SQLiteDSN(database))
			t.Cleanup(func() { _ = db.Close() })
			db.MustExec("CREATE TABLE effects (key TEXT)")
			url := crashingServer{database, row.guarantee, row.dieAt}.supervise(t)
			base := &http.Transport{}
			t.Cleanup(base.CloseIdleConnections)
			transport, err := idemclient.NewTransport(base, idemclient.WithBackOff(time.Millisecond, 10*time.Millisecond))
			testenv.Must(t, err)
			response, err := (&http.Client{Transport: transport}).Post(url, "application/json", strings.NewReader(`{"amount":500}`))
			testenv.Must(t, err)
			defer response.Body.Close()
			testenv.Must(t, testenv.ErrorOf(io.ReadAll(response.Body)))

			var effects int
			testenv.Must(t, db.Get(&effects, "SELECT count(*) FROM effects"))
			if response.StatusCode != row.status || effects != row.effects || response.Header.Get("Idempotency-Replayed") != row.replayed {
				t.Errorf("got %+v and %d effects, want %+v", response, effects, row)
			}
		})
	}
}
