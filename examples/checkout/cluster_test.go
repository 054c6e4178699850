package main

import (
	"context"
	"errors"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/examples/stripepay/stripemock"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/bubbledb"
)

// crashInterval exceeds a payment's lease, because crashes that follow each other closely could
// delay an order indefinitely.
const crashInterval = 45 * time.Second

var errCrashed = errors.New("the process crashed")

// cluster runs two simulated processes of the shop, which share a database, and have an unreliable
// network to Stripe.
type cluster struct {
	t       *testing.T
	dice    *dice
	file    string
	db      *sqlx.DB
	stripe  *stripemock.Stripe
	mailbox *mailbox

	mu        sync.Mutex
	processes [2]*process
	shiftEnd  time.Time
	faulty    bool
	nextCrash time.Time
	counts    map[string]int
}

func newCluster(t *testing.T, seed uint64) *cluster {
	t.Helper()
	c := &cluster{
		t: t, dice: newDice(seed), file: filepath.Join(t.TempDir(), "shop.db"),
		stripe: stripemock.New(), mailbox: &mailbox{}, counts: map[string]int{},
	}
	c.db = sqlx.NewDb(bubbledb.Open(t, c.file), "sqlite")
	for _, statement := range migrations {
		c.db.MustExec(statement)
	}
	c.stripe.RefundKind = func() string {
		return pick(c.dice, "", "", "", "", stripemock.SlowRefund, stripemock.RefundedThen500, stripemock.RefundedThen500, stripemock.NotRefundedThen500)
	}
	for i := range c.processes {
		c.processes[i] = c.startProcess()
	}
	return c
}

// runShift restarts any process that crashes, and stops them all at the end.
func (c *cluster) runShift(length time.Duration, faulty bool) {
	end := time.Now().Add(length)
	c.mu.Lock()
	c.shiftEnd = end
	c.faulty = faulty // before any process starts, because its jobs run immediately
	c.mu.Unlock()

	for time.Now().Before(end) {
		for i, p := range c.processes {
			if p.ctx.Err() == nil {
				continue
			}
			p = c.startProcess()
			c.mu.Lock()
			c.processes[i] = p
			c.mu.Unlock()
		}
		time.Sleep(time.Second)
	}
	for _, p := range c.processes {
		p.crash()
	}
}

func (c *cluster) staysOpenFor(d time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Until(c.shiftEnd) > d
}

func (c *cluster) anyProcess(d *dice) *process {
	c.mu.Lock()
	defer c.mu.Unlock()
	return pick(d, c.processes[:]...)
}

func (c *cluster) count(what string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts[what]++
}

// strikes decides whether a fault with a chance of one in n happens now.
func (c *cluster) strikes(n int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.faulty && c.dice.oneIn(n)
}

func (c *cluster) takeCrash() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.faulty || time.Now().Before(c.nextCrash) || !c.dice.oneIn(10) {
		return false
	}
	c.nextCrash = time.Now().Add(crashInterval)
	c.counts["crash"]++
	return true
}

// process stands between a service and everything outside it. After a crash, its goroutines can no
// longer reach anything.
type process struct {
	*service
	driver.Driver
	cluster *cluster
	ctx     context.Context
	crash   func()
}

func (c *cluster) startProcess() *process {
	db := sqlx.NewDb(bubbledb.Open(c.t, c.file), "sqlite")
	db.SetMaxOpenConns(1) // each connection costs time to open, and SQLite has only one writer anyway
	store, err := idemsql.Open(c.t.Context(), db)
	testenv.Must(c.t, err)

	ctx, cancel := context.WithCancel(c.t.Context())
	p := &process{Driver: store, cluster: c, ctx: ctx, crash: func() {
		_ = db.Close()
		cancel()
	}}
	p.service, err = newService(db, p, stripemock.NewClient(p, 1), stripemock.WebhookSecret, p.email)
	testenv.Must(c.t, err)
	go p.runJobs(ctx)
	return p
}

// survives marks a point where the process may crash.
func (p *process) survives() bool {
	if p.ctx.Err() == nil && p.cluster.takeCrash() {
		p.crash()
	}
	return p.ctx.Err() == nil
}

func (p *process) Unwrap() driver.Driver { return p.Driver }

func (p *process) Claim(ctx context.Context, params driver.ClaimParams) (driver.ClaimResult, error) {
	p.survives()
	return p.Driver.Claim(ctx, params)
}

func (p *process) Complete(ctx context.Context, params driver.CompleteParams) (driver.CompleteResult, error) {
	defer p.survives()
	return p.Driver.Complete(ctx, params)
}

func (p *process) RoundTrip(r *http.Request) (*http.Response, error) {
	c := p.cluster
	c.dice.sleep(time.Second)
	if !p.survives() {
		return nil, errCrashed
	}
	if c.strikes(10) {
		return nil, stripemock.ErrConnectionBroke
	}
	if strings.HasSuffix(r.URL.Path, "/search") {
		c.count("search")
	}

	response, err := c.stripe.RoundTrip(r)
	c.dice.sleep(3 * time.Second) // long enough for the event to arrive first
	if !p.survives() {
		return nil, errCrashed
	}
	if c.strikes(4) {
		c.count("lost reply")
		return nil, stripemock.ErrConnectionBroke
	}
	return response, err
}

func (p *process) email(ctx context.Context, key string, order Order) error {
	if !p.survives() || p.cluster.strikes(4) {
		return stripemock.ErrConnectionBroke
	}
	defer p.survives()
	return p.cluster.mailbox.send(ctx, key, order)
}
