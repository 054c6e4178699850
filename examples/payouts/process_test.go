package main

// This test checks the example itself, so leave it out of your copy.

import (
	"context"
	"net"
	"net/rpc"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/jmoiron/sqlx"

	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/suites/crowd"
)

const (
	payingProcess testenv.Child[addresses] = "IDEM_TEST_PAYOUTS"

	// A lost reply takes a minute longer than this to settle.
	shortSearchLag = 2 * time.Second
)

type addresses struct{ Driver, DSN, Bank string }

func payUntilStopped(at addresses) error {
	connection, err := rpc.Dial("tcp", at.Bank)
	if err != nil {
		return err
	}
	db := sqlx.MustOpen(at.Driver, at.DSN)
	db.SetMaxOpenConns(12)
	db.SetMaxIdleConns(12)
	bank.SearchLag = shortSearchLag
	p := &payer{db: db, client: remoteBank{connection}}
	return p.run(context.Background())
}

// BankRequest is exported for net/rpc.
type BankRequest struct {
	Reference string
	Payout    Payout
}

// bankServer keeps the bank in the test's process, so that it outlives the paying one.
type bankServer struct{ bank bankClient }

func (s bankServer) Send(r BankRequest, transfer *Transfer) (err error) {
	*transfer, err = s.bank.Send(context.Background(), r.Reference, r.Payout)
	return err
}

func (s bankServer) Find(reference string, transfer *Transfer) (err error) {
	*transfer, _, err = s.bank.Find(context.Background(), reference)
	return err
}

type remoteBank struct{ connection *rpc.Client }

func (b remoteBank) Send(_ context.Context, reference string, payout Payout) (transfer Transfer, err error) {
	err = b.connection.Call("Bank.Send", BankRequest{reference, payout}, &transfer)
	return transfer, err
}

func (b remoteBank) Find(_ context.Context, reference string) (transfer Transfer, found bool, err error) {
	err = b.connection.Call("Bank.Find", reference, &transfer)
	return transfer, transfer.ID != "", err
}

func serveBank(t *testing.T, b bankClient) (address string) {
	t.Helper()
	server := rpc.NewServer()
	testenv.Must(t, server.RegisterName("Bank", bankServer{b}))
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	testenv.Must(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	go server.Accept(listener)
	return listener.Addr().String()
}

// newDatabase returns the address of an empty database, which is dropped when the test ends.
func newDatabase(t *testing.T, server testenv.Name) addresses {
	t.Helper()
	if server == testenv.Postgres {
		var searchPath string
		testenv.Must(t, crowd.Postgres(t, "").QueryRowContext(t.Context(), "SELECT current_schema()").Scan(&searchPath))
		return addresses{Driver: "pgx", DSN: testenv.Backend(t, server) + "&search_path=" + searchPath}
	}

	config, err := mysql.ParseDSN(testenv.Backend(t, server))
	testenv.Must(t, err)
	admin := sqlx.MustOpen("mysql", config.FormatDSN())
	config.DBName = testenv.UniqueName()
	admin.MustExec("CREATE DATABASE " + config.DBName)
	t.Cleanup(func() {
		admin.MustExec("DROP DATABASE " + config.DBName)
		testenv.Must(t, admin.Close())
	})
	return addresses{Driver: "mysql", DSN: config.FormatDSN()}
}

func TestFiveThousandSellersArePaidOnceThroughAnOutageAndAKill(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "it waits for minutes, until lost replies are settled")
	if runtime.GOOS == "windows" {
		t.Skip("Windows has no SIGTERM")
	}
	allstores.Each(t, []testenv.Name{testenv.Postgres, testenv.MySQL}, func(t *testing.T, server testenv.Name) {
		t.Helper()
		at := newDatabase(t, server)
		db := sqlx.MustOpen(at.Driver, at.DSN)
		t.Cleanup(func() { _ = db.Close() })
		b := &troubledBank{fakeBank: &fakeBank{searchLag: shortSearchLag}, sellers: 5000}
		addSellers(t, db, b.sellers)
		at.Bank = serveBank(t, b)

		start := func() *exec.Cmd {
			b.mu.Lock()
			defer b.mu.Unlock()
			process := payingProcess.Command(t, at)
			process.Stderr = os.Stderr
			testenv.Must(t, process.Start())
			b.kill = func() { _ = process.Process.Kill() }
			return process
		}
		testenv.WantMessage(t, start().Wait(), "killed")

		restarted, ended := start(), make(chan error, 1)
		go func() { ended <- restarted.Wait() }()
		for countUnpaid(t, db) > 0 {
			select {
			case err := <-ended:
				t.Fatalf("the process ended early: %v", err)
			case <-time.After(time.Second):
			}
		}
		testenv.Must(t, restarted.Process.Signal(syscall.SIGTERM))
		testenv.Must(t, <-ended)

		store, err := idemsql.Open(t.Context(), db)
		testenv.Must(t, err)
		reader := &payer{db: db}
		testenv.Must(t, reader.setUp(t.Context(), store))
		wantSettled(t, reader, b)
	})
}
