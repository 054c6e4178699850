package tests_test

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lib/pq"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// refusing is a connector. While full is set, it returns the error of a server that has too many
// connections.
type refusing struct {
	sqldriver.Connector

	full atomic.Bool
}

func (r *refusing) Connect(ctx context.Context) (sqldriver.Conn, error) {
	if r.full.Load() {
		return nil, &pq.Error{Code: "53300", Message: "sorry, too many clients already"}
	}
	return r.Connector.Connect(ctx)
}

func TestClaimWithALostReplyIsReleasedWhenTheServerAcceptsConnectionsAgain(t *testing.T) {
	t.Parallel()
	b := servers["postgres"].open(t)
	addr, with := addressed(t, b.path)
	p, err := faults.NewProxy(addr)
	testenv.Must(t, err)
	t.Cleanup(func() { _ = p.Close() })
	connector, err := pq.NewConnector(with(p.Addr()))
	testenv.Must(t, err)
	server := &refusing{Connector: connector}
	db := sql.OpenDB(server)
	t.Cleanup(func() { _ = db.Close() })
	db.SetMaxOpenConns(1)
	store, err := idemsql.New(t.Context(), db, idemsql.WithTable(b.table))
	testenv.Must(t, err)
	op, err := idem.New("transfers", store, idem.AtMostOnce)
	testenv.Must(t, err)
	testenv.Must(t, op.Verify(t.Context())) // a call waits only five seconds for its own check
	run := func(context.Context) error { return nil }
	testenv.Must(t, idem.Do(t.Context(), "first use of the statements", run, idem.On(op)))

	p.Handle(func(m faults.Message) faults.Fault {
		if m.Direction != faults.ToClient {
			return faults.Pass
		}
		server.full.Store(true)
		return faults.CutBefore
	})
	if err := idem.Do(t.Context(), "pay-42", run, idem.On(op)); !errors.Is(err, idem.ErrStore) {
		t.Fatal(err)
	}
	p.Handle(nil)
	server.full.Store(false)
	// idem releases the claim as soon as the server accepts connections again, perhaps after the
	// call has returned.
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for err = errors.New("not called"); err != nil && ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
		err = idem.Do(t.Context(), "pay-42", run, idem.On(op))
	}
	if err != nil {
		t.Error("the key is still blocked after a minute:", err)
	}
}
