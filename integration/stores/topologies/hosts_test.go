package topologies_test

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/internal/testenv"
)

const poolSize = 2

// dsnWithHosts returns a DSN that lists the addresses. Its connect_timeout is as long as a session
// check.
func dsnWithHosts(t *testing.T, server *url.URL, addresses ...string) string {
	t.Helper()
	var hosts, ports []string
	for _, address := range addresses {
		host, port, err := net.SplitHostPort(address)
		testenv.Must(t, err)
		hosts = append(hosts, host)
		ports = append(ports, port)
	}
	password, _ := server.User.Password()
	return fmt.Sprintf("host=%s port=%s user=%s password='%s' dbname=%s sslmode=disable connect_timeout=10",
		strings.Join(hosts, ","), strings.Join(ports, ","), server.User.Username(), password, strings.TrimPrefix(server.Path, "/"))
}

// fillPool limits the pool to poolSize connections, opens all of them, and leaves them idle.
func fillPool(t *testing.T, db *sql.DB) {
	t.Helper()
	db.SetMaxOpenConns(poolSize)
	db.SetMaxIdleConns(poolSize)
	var conns []*sql.Conn
	for range poolSize {
		conn, err := db.Conn(t.Context())
		testenv.Must(t, err)
		conns = append(conns, conn)
		testenv.Must(t, conn.PingContext(t.Context()))
	}
	for _, conn := range conns {
		testenv.Must(t, conn.Close())
	}
}

func pay(ctx context.Context, op *idem.Operation, order int) error {
	return idem.Do(ctx, fmt.Sprint("order-", order), func(context.Context) error { return nil }, idem.On(op))
}

func TestFullPoolFollowsAFailoverToTheNextHost(t *testing.T) {
	t.Parallel()
	for _, client := range clients {
		for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.ExactlyOnce} {
			t.Run(fmt.Sprint(client, "/", g), func(t *testing.T) {
				t.Parallel()
				server := postgres(t)
				table := newTable(t, server)
				firstHost := newProxy(t, server.Host)
				db := open(t, client, dsnWithHosts(t, server, firstHost.Addr(), server.Host))
				op := newOperation(t, db, table, g)
				fillPool(t, db)

				firstHost.SilenceAll(faults.ToServer, faults.ToClient)
				defer firstHost.Close() // so that closing the pool waits for no connection
				var callers sync.WaitGroup
				for order := range poolSize {
					callers.Go(func() {
						if err := retryUntilSuccess(t, func(ctx context.Context) error { return pay(ctx, op, order) }); err != nil {
							t.Errorf("got %v, want a success on the second host", err)
						}
					})
				}
				callers.Wait()
			})
		}
	}
}
