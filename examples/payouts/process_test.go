package main

// This test checks the example itself, so leave it out of your copy.

import (
	"context"
	"errors"
	"net"
	"net/rpc"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/jmoiron/sqlx"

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
	return transfer, fromRPC(err)
}

func (b remoteBank) Find(_ context.Context, reference string) (transfer Transfer, found bool, err error) {
	err = b.connection.Call("Bank.Find", reference, &transfer)
	return transfer, transfer.ID != "", fromRPC(err)
}

// fromRPC restores ErrBusy, of which net/rpc sends only the message.
func fromRPC(err error) error {
	if errors.Is(err, rpc.ServerError(ErrBusy.Error())) {
		return ErrBusy
	}
	return err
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

// payThroughAKill runs the program until client kills it, with the function that setKill received, and then
// again until every seller is paid.
func payThroughAKill(t *testing.T, server testenv.Name, sellers int, client bankClient, setKill func(func())) *payer {
	t.Helper()
	if runtime.GOOS == "windows" {
		t.Skip("Windows has no SIGTERM")
	}
	at := newDatabase(t, server)
	db := sqlx.MustOpen(at.Driver, at.DSN)
	t.Cleanup(func() { _ = db.Close() })
	addSellers(t, db, sellers)
	at.Bank = serveBank(t, client)

	start := func() *exec.Cmd {
		process := payingProcess.Command(t, at)
		process.Stderr = os.Stderr
		started := make(chan struct{})
		defer close(started)
		setKill(func() { <-started; _ = process.Process.Kill() })
		testenv.Must(t, process.Start())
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

	reader := &payer{db: db}
	setUpOnTable(t, reader)
	return reader
}

func TestFiveThousandSellersArePaidOnceThroughAnOutageAndAKill(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "it waits for minutes, until lost replies are settled")
	allstores.Each(t, []testenv.Name{testenv.Postgres, testenv.MySQL}, func(t *testing.T, server testenv.Name) {
		t.Helper()
		b := &troubledBank{fakeBank: &fakeBank{searchLag: shortSearchLag}, sellers: 5000}
		wantSettled(t, payThroughAKill(t, server, b.sellers, b, func(kill func()) {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.kill = kill
		}), b)
	})
}

// limitedBank allows 25 requests a second, including searches, and responds to the others with 429. It
// kills its caller after the 100th transfer, and loses its reply to the 200th.
type limitedBank struct {
	*fakeBank

	mu            sync.Mutex
	kill          func()
	allowedAt     []time.Time
	paid, refused int
}

func (b *limitedBank) allows() bool {
	const perSecond = 25
	if n := len(b.allowedAt); n >= perSecond && time.Since(b.allowedAt[n-perSecond]) < time.Second {
		b.refused++
		return false
	}
	b.allowedAt = append(b.allowedAt, time.Now())
	return true
}

func (b *limitedBank) Send(ctx context.Context, reference string, payout Payout) (Transfer, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.allows() {
		return Transfer{}, ErrBusy
	}
	transfer, err := b.fakeBank.Send(ctx, reference, payout)
	switch b.paid++; b.paid {
	case 100:
		b.kill()
		return Transfer{}, errNoReply
	case 200:
		return Transfer{}, errNoReply
	}
	return transfer, err
}

func (b *limitedBank) Find(ctx context.Context, reference string) (Transfer, bool, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.allows() {
		return Transfer{}, false, ErrBusy
	}
	return b.fakeBank.Find(ctx, reference)
}

func TestThousandSellersArePaidOnceThroughARateLimitAKillAndALostReply(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "it waits for minutes, until the bank has allowed every request")
	allstores.Each(t, []testenv.Name{testenv.Postgres, testenv.MySQL}, func(t *testing.T, server testenv.Name) {
		t.Helper()
		const sellers = 1000
		b := &limitedBank{fakeBank: &fakeBank{searchLag: shortSearchLag}}
		p := payThroughAKill(t, server, sellers, b, func(kill func()) {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.kill = kill
		})
		wantEachPaidOnce(t, p, b.fakeBank, sellers)

		b.mu.Lock()
		defer b.mu.Unlock()
		t.Logf("the bank allowed %d requests, and responded to %d with 429", len(b.allowedAt), b.refused)
	})
}
