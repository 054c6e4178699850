package tests_test

import (
	"bytes"
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lib/pq"
	"modernc.org/sqlite"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/driverkit/batch"
	"github.com/idem-go/idem/internal/testenv"
)

// SQLite and PostgreSQL take a query's snapshot before they read the clock. These tests stall a
// read in between, until the lease in its snapshot has ended.

// stallingReader is a second process on its owner's table, whose next read can be stalled.
type stallingReader struct {
	*idemsql.Store

	owner *testStore
	next  atomic.Pointer[func()] // runs once, after the next read takes its snapshot
}

func (r *stallingReader) takeStall() func() {
	if stall := r.next.Swap(nil); stall != nil {
		return *stall
	}
	return nil
}

// sqliteReaders finds the reader of a database's path for the SQL function stall.
var sqliteReaders sync.Map

// registerStall must run before any test opens a connection.
func registerStall() {
	sqlite.MustRegisterScalarFunction("stall", 1, func(_ *sqlite.FunctionContext, args []sqldriver.Value) (sqldriver.Value, error) {
		reader, _ := sqliteReaders.Load(args[0])
		if stall := reader.(*stallingReader).takeStall(); stall != nil {
			stall()
		}
		return true, nil
	})
}

// stallingSQLite hides the table behind a view on the reader's only connection, so the driver's
// statements are unchanged.
func stallingSQLite(t *testing.T) *stallingReader {
	t.Helper()
	r := &stallingReader{owner: setup(t)}
	sqliteReaders.Store(r.owner.path, r)

	b := setupAt(t, r.owner.path)
	b.db.SetMaxOpenConns(1)
	//nolint:unqueryvet // the view needs every column
	b.db.MustExec("CREATE TEMP VIEW idem_records AS SELECT * FROM main.idem_records WHERE stall('" + b.path + "')")
	r.Store = b.Store
	return r
}

// stallingPostgres delays a query's Execute message until the server has answered its Bind, as a
// lost packet can.
func stallingPostgres(t *testing.T) *stallingReader {
	t.Helper()
	s := servers["postgres"]
	r := &stallingReader{owner: s.open(t)}

	connector, err := pq.NewConnector(r.owner.path)
	testenv.Must(t, err)
	connector.Dialer(splittingDialer{r})
	db := sql.OpenDB(connector)
	t.Cleanup(func() { _ = db.Close() })
	r.Store, err = idemsql.New(t.Context(), db, s.options(r.owner.table)...)
	testenv.Must(t, err)
	return r
}

// stallingPostgresBatch is stallingPostgres with every read in a batch.
func stallingPostgresBatch(t *testing.T) *stallingReader {
	t.Helper()
	r := stallingPostgres(t)
	var err error
	r.Store, err = idemsql.New(new(batch.Probe).Into(t.Context()), r.DB(), r.owner.opts...)
	testenv.Must(t, err)
	return r
}

type splittingDialer struct{ reader *stallingReader }

func (d splittingDialer) Dial(network, address string) (net.Conn, error) {
	return d.DialTimeout(network, address, 0)
}

func (d splittingDialer) DialTimeout(network, address string, timeout time.Duration) (net.Conn, error) {
	conn, err := net.DialTimeout(network, address, timeout)
	return &splittingConn{Conn: conn, reader: d.reader}, err
}

type splittingConn struct {
	net.Conn

	reader *stallingReader
	unread bytes.Buffer // the reply to Bind, which the client hasn't seen yet
}

func (c *splittingConn) Write(messages []byte) (int, error) {
	const flush, bindCompleteLength = "H\x00\x00\x00\x04", 5
	if messages[0] != 'B' {
		return c.Conn.Write(messages)
	}
	stall := c.reader.takeStall()
	if stall == nil {
		return c.Conn.Write(messages)
	}

	bindLength := 1 + binary.BigEndian.Uint32(messages[1:])
	if _, err := c.Conn.Write(slices.Concat(messages[:bindLength], []byte(flush))); err != nil {
		return 0, err
	}
	if _, err := io.CopyN(&c.unread, c.Conn, bindCompleteLength); err != nil {
		return 0, err
	}
	stall()
	_, err := c.Conn.Write(messages[bindLength:])
	return len(messages), err
}

func (c *splittingConn) Read(p []byte) (int, error) {
	if c.unread.Len() > 0 {
		return c.unread.Read(p)
	}
	return c.Conn.Read(p)
}

func stateOf(ctx context.Context, store *idemsql.Store, k driver.Key) (driver.State, error) {
	res, err := store.Inspect(ctx, driver.InspectParams{Key: k})
	return res.Record.State, err
}

func atMostOnceClaim(id string, lease time.Duration) driver.ClaimParams {
	p := claimOf(id)
	p.Guarantee = driver.AtMostOnce
	p.OnLapse = driver.Uncertain
	p.Lease = lease
	return p
}

// ownersMove is what a key's owner does while a read of that key is stalled.
type ownersMove func(ctx context.Context, owner *idemsql.Store, claim driver.ClaimParams) error

// readStalled returns the result of a read that took its snapshot during a claim's lease, and its
// time after that lease's original end. If the machine is too slow to begin the read during the
// lease, it tries again with a longer one.
func readStalled[T any](t *testing.T, r *stallingReader, move ownersMove, read func(driver.Key) (T, error)) T {
	t.Helper()
	for lease := 50 * time.Millisecond; ; lease *= 2 {
		claim := atMostOnceClaim(newID(), lease)
		r.owner.mustClaim(claim, driver.DecisionClaimed)
		witness := atMostOnceClaim(newID(), lease) // shows when the first lease would have ended
		r.owner.mustClaim(witness, driver.DecisionClaimed)

		stalled, resume := make(chan struct{}), make(chan struct{})
		stall := func() { close(stalled); <-resume }
		r.next.Store(&stall)
		var result T
		failure := make(chan error, 1)
		go func() {
			var err error
			result, err = read(claim.Key)
			failure <- err
		}()
		select {
		case <-stalled:
		case err := <-failure:
			t.Fatalf("the read returned %v, %v without stalling", result, err)
		}

		inTime := moveAndOutlastLease(t, r.owner.Store, move, claim, witness.Key, resume)
		testenv.Must(t, <-failure)
		if inTime {
			return result
		}
	}
}

// moveAndOutlastLease closes resume once the witness's lease has ended. It reports whether the
// claim's lease was live at first.
func moveAndOutlastLease(
	t *testing.T, owner *idemsql.Store, move ownersMove, claim driver.ClaimParams, witness driver.Key, resume chan<- struct{},
) bool {
	t.Helper()
	defer close(resume)

	before, err := stateOf(t.Context(), owner, claim.Key)
	testenv.Must(t, err)
	if before != driver.StateClaimed {
		return false
	}
	testenv.Must(t, move(t.Context(), owner, claim))

	for poll := time.Tick(5 * time.Millisecond); ; <-poll {
		state, err := stateOf(t.Context(), owner, witness)
		testenv.Must(t, err)
		if state == driver.StateUncertain {
			return true
		}
	}
}

// timelyMoves lists what an owner can do within its lease, and the state that results.
var timelyMoves = map[string]struct {
	move ownersMove
	want driver.State
}{
	"completes": {want: driver.StateCompleted, move: func(ctx context.Context, owner *idemsql.Store, claim driver.ClaimParams) error {
		return testenv.ErrorOf(owner.Complete(ctx, completionOf(claim, "paid")))
	}},
	"releases": {want: driver.StateReleased, move: func(ctx context.Context, owner *idemsql.Store, claim driver.ClaimParams) error {
		return testenv.ErrorOf(owner.Release(ctx, releaseOf(claim)))
	}},
	"renews": {want: driver.StateClaimed, move: func(ctx context.Context, owner *idemsql.Store, claim driver.ClaimParams) error {
		return testenv.ErrorOf(owner.Renew(ctx, renewalOf(claim, time.Hour)))
	}},
}

func eachStallingReader(t *testing.T, test func(*testing.T, *stallingReader)) {
	t.Helper()
	for name, open := range map[string]func(*testing.T) *stallingReader{
		"sqlite": stallingSQLite, "postgres": stallingPostgres, "postgres in a batch": stallingPostgresBatch,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, open(t))
		})
	}
}

func TestStalledInspectionSeesWhatTheOwnerDidInTime(t *testing.T) {
	t.Parallel()
	eachStallingReader(t, func(t *testing.T, r *stallingReader) {
		t.Helper()
		inspect := func(k driver.Key) (driver.State, error) { return stateOf(t.Context(), r.Store, k) }
		for name, owner := range timelyMoves {
			if got := readStalled(t, r, owner.move, inspect); got != owner.want {
				t.Errorf("if the owner %s: got %v, want %v", name, got, owner.want)
			}
		}
	})
}

// PostgreSQL decides a claim in a statement that reads the clock first.
func TestStalledClaimOnSQLiteSeesWhatTheOwnerDidInTime(t *testing.T) {
	t.Parallel()
	r := stallingSQLite(t)
	duplicate := func(k driver.Key) (driver.Decision, error) {
		res, err := r.Claim(t.Context(), atMostOnceClaim(k.ID, time.Hour))
		return res.Decision, err
	}
	for name, want := range map[string]driver.Decision{"completes": driver.DecisionCompleted, "renews": driver.DecisionInFlight} {
		if got := readStalled(t, r, timelyMoves[name].move, duplicate); got != want {
			t.Errorf("if the owner %s: got %v, want %v", name, got, want)
		}
	}
}

func TestStalledInspectionStillFindsThatTheOwnerCrashed(t *testing.T) {
	t.Parallel()
	eachStallingReader(t, func(t *testing.T, r *stallingReader) {
		t.Helper()
		crashes := func(context.Context, *idemsql.Store, driver.ClaimParams) error { return nil }
		inspect := func(k driver.Key) (driver.State, error) { return stateOf(t.Context(), r.Store, k) }
		if got := readStalled(t, r, crashes, inspect); got != driver.StateUncertain {
			t.Errorf("got %v, want %v", got, driver.StateUncertain)
		}
	})
}
