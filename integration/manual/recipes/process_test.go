package recipes_test

import (
	"context"
	"database/sql"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/lib/pq"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

var errCrashed = errors.New("the process crashed")

// A process has its own pool and store. Once it crashes, nothing that it does reaches the database.
type process struct {
	*shop
	ctx   context.Context
	pool  *sql.DB
	store *idemsql.Store

	cancel context.CancelFunc
	mu     sync.Mutex
	conns  []net.Conn
}

// start begins a process, which is the one that the provider's next crash fault ends.
func (s *shop) start(opts ...idemsql.Option) *process {
	s.t.Helper()
	p := &process{shop: s}
	p.ctx, p.cancel = context.WithCancel(s.t.Context())
	s.t.Cleanup(p.crash)
	s.bank.onCrash(p.crash)

	connector := must(pq.NewConnector(s.dsn))
	connector.Dialer(p)
	p.pool = sql.OpenDB(connector)
	p.pool.SetMaxOpenConns(4)
	store, err := idemsql.Open(p.ctx, p.pool, opts...)
	testenv.Must(s.t, err)
	p.store = store
	return p
}

func (p *process) Dial(network, address string) (net.Conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ctx.Err() != nil {
		return nil, errCrashed
	}
	conn, err := net.Dial(network, address)
	if err == nil {
		p.conns = append(p.conns, conn)
	}
	return conn, err
}

func (p *process) DialTimeout(network, address string, _ time.Duration) (net.Conn, error) {
	return p.Dial(network, address)
}

func (p *process) crash() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, conn := range p.conns {
		conn.Close()
	}
	p.cancel()
}

// untilCrash runs f, and returns early if the process crashes. A call that keeps running after it's
// canceled would otherwise try to reach the store for a whole lease.
func (p *process) untilCrash(f func() error) error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	select {
	case err := <-done:
		return err
	case <-p.ctx.Done():
		return errCrashed
	}
}

// op creates an operation that logs to the shop's log.
func (p *process) op(alias idem.Alias, g idem.Guarantee, opts ...idem.OperationOption) *idem.Operation {
	return must(idem.New(alias, p.store, g, append(opts, idem.WithLogger(p.log.Logger()))...))
}

// settle waits for the operations' background work, unless the process crashes first.
func (p *process) settle(ops ...*idem.Operation) {
	p.t.Helper()
	for _, op := range ops {
		if err := op.Drain(p.ctx); p.ctx.Err() == nil {
			testenv.Must(p.t, err)
		}
	}
}

// resume lets time pass and then runs what's due, several times. The process must not crash
// meanwhile.
func (p *process) resume(every time.Duration, times int, ops ...*idem.Operation) {
	p.t.Helper()
	for range times {
		p.pass(every)
		for _, op := range ops {
			testenv.Must(p.t, op.ResumeOnce(p.ctx))
			testenv.Must(p.t, op.Drain(p.ctx))
		}
	}
}

// book writes a ledger entry in the transaction of an ExactlyOnce function.
func book(ctx context.Context, entry string) error {
	tx, ok := idemsql.Tx(ctx)
	if !ok {
		return errors.New("the context has no transaction")
	}
	return testenv.ErrorOf(tx.ExecContext(ctx, "INSERT INTO ledger (entry) VALUES ($1)", entry))
}

// bookStep writes a ledger entry in a step of the same name.
func bookStep(ctx context.Context, ledger *idem.Operation, name string) error {
	return testenv.ErrorOf(idem.StepOn(ctx, ledger, name, func(ctx context.Context) (bool, error) { return true, book(ctx, name) }))
}

func stepKey(ctx context.Context) string {
	run, _ := idem.FromContext(ctx)
	return run.StepKey("provider")
}
