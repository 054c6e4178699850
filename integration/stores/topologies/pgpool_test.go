package topologies_test

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// These settings only say where things are. Everything about failover keeps its default.
const pgpoolConfig = `backend_clustering_mode = 'streaming_replication'
listen_addresses = '127.0.0.1'
port = %[1]d
backend_hostname0 = '%[2]s'
backend_port0 = %[3]s
backend_weight0 = 1
sr_check_user = '%[4]s'
sr_check_password = '%[5]s'
allow_clear_text_frontend_auth = on
pool_passwd = ''
pcp_listen_addresses = ''
pcp_socket_dir = '%[6]s'
socket_dir = '%[6]s'
logdir = '%[6]s'
pid_file_name = '%[6]s/pid'
`

// startPgpool puts Pgpool-II in front of the server, and returns its address.
func startPgpool(t *testing.T, server *url.URL) string {
	t.Helper()
	testenv.NeedProgram(t, "pgpool")
	dir, err := os.MkdirTemp("", "pgpool") //nolint:usetesting // t.TempDir's path is too long for a socket
	testenv.Must(t, err)
	t.Cleanup(func() { testenv.Must(t, os.RemoveAll(dir)) })

	port := testenv.Port(t)
	password, _ := server.User.Password()
	config, admins := filepath.Join(dir, "pgpool.conf"), filepath.Join(dir, "pcp.conf")
	settings := fmt.Appendf(nil, pgpoolConfig, port, server.Hostname(), server.Port(), server.User.Username(), password, dir)
	testenv.Must(t, os.WriteFile(config, settings, 0o600))
	testenv.Must(t, os.WriteFile(admins, nil, 0o600))

	pgpool := exec.Command("pgpool", "--dont-detach", "--config-file", config, "--pcp-file", admins)
	pgpool.Stderr = t.Output()
	testenv.Must(t, pgpool.Start())
	t.Cleanup(func() {
		_ = pgpool.Process.Signal(os.Interrupt) // unlike a kill, this stops its children too
		_ = pgpool.Wait()
	})

	address := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
	db := open(t, "postgres", withHost(server, address))
	testenv.Must(t, retryUntilSuccess(t, db.PingContext))
	return address
}

// The key stays locked until idem terminates the session whose connection hangs. Unless Pgpool-II
// recognizes that statement, it concludes that the server shut down, and refuses every application
// from then on.
func TestTerminatingAnOrphanedSessionDoesNotMakePgpoolDetachThePrimary(t *testing.T) {
	t.Parallel()
	for _, client := range clients {
		t.Run(client, func(t *testing.T) {
			t.Parallel()
			server := postgres(t)
			records, payments := newTable(t, server), newTable(t, server)
			pgpool := startPgpool(t, server)
			proxy := newProxy(t, pgpool)
			db := open(t, client, withHost(server, proxy.Addr()))
			testenv.Must(t, testenv.ErrorOf(db.Exec("CREATE TABLE "+payments+" (cents int)")))
			op := newOperation(t, db, records, idem.ExactlyOnce)

			hangOnce := sync.OnceFunc(func() { proxy.Silence(faults.ToServer, faults.ToClient) })
			testenv.Must(t, retryUntilSuccess(t, func(ctx context.Context) error {
				return idem.Do(ctx, "order-7", func(ctx context.Context) error {
					tx, _ := idemsql.Tx(ctx)
					_, err := tx.ExecContext(ctx, "INSERT INTO "+payments+" VALUES (500)")
					hangOnce()
					return err
				}, idem.On(op))
			}))

			var count int
			otherApplication := open(t, client, withHost(server, pgpool))
			if err := otherApplication.QueryRow("SELECT count(*) FROM " + payments).Scan(&count); err != nil || count != 1 {
				t.Errorf("another application got %d payments and %v, want 1", count, err)
			}
		})
	}
}
