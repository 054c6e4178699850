package tests_test

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/jmoiron/sqlx"
	"github.com/lib/pq"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

// lateHook chooses a tenant before each statement, but reads no context until it sees a batch, as
// if the service had only just loaded its tenants.
type lateHook struct {
	choose, defaultTenant string
	isSticky              bool // once a connection has a tenant, it keeps it for any context without one
	isLoaded              atomic.Bool
}

type lateHookConn struct {
	fullConn

	hook *lateHook
}

func (c lateHookConn) chooseTenant(ctx context.Context, text string) error {
	if strings.Contains(text, "JSON_TABLE") || strings.Contains(text, "AS bytea[]") {
		c.hook.isLoaded.Store(true)
	}
	if !c.hook.isLoaded.Load() {
		return nil
	}
	tenant, ok := ctx.Value(schemaKey{}).(string)
	if !ok && c.hook.isSticky {
		return nil
	}
	if !ok {
		tenant = c.hook.defaultTenant
	}
	return testenv.ErrorOf(c.fullConn.ExecContext(ctx, c.hook.choose+tenant, nil))
}

func (c lateHookConn) ExecContext(ctx context.Context, text string, args []sqldriver.NamedValue) (sqldriver.Result, error) {
	if err := c.chooseTenant(ctx, text); err != nil {
		return nil, err
	}
	return c.fullConn.ExecContext(ctx, text, args)
}

func (c lateHookConn) QueryContext(ctx context.Context, text string, args []sqldriver.NamedValue) (sqldriver.Rows, error) {
	if err := c.chooseTenant(ctx, text); err != nil {
		return nil, err
	}
	return c.fullConn.QueryContext(ctx, text, args)
}

// lateTenants has a table for each of two tenants. The pool's own is ann's.
type lateTenants struct {
	ann, bob, hooked *testStore
	hook             *lateHook
	bobsName         string
}

func newLateTenants(t *testing.T, s server) lateTenants {
	t.Helper()
	ann := s.open(t)
	l := lateTenants{ann: ann, bobsName: ann.table}
	var connector sqldriver.Connector
	if s.isMySQL() {
		config, err := mysql.ParseDSN(ann.path)
		testenv.Must(t, err)
		connector, err = mysql.NewConnector(config)
		testenv.Must(t, err)
		ann.db.MustExec("CREATE DATABASE " + l.bobsName)
		t.Cleanup(func() { ann.db.MustExec("DROP DATABASE " + l.bobsName) })
		l.hook = &lateHook{choose: "USE ", defaultTenant: config.DBName}
		config.DBName = l.bobsName
		l.bob = s.openTable(t, config.FormatDSN(), ann.table)
	} else {
		var err error
		connector, err = pq.NewConnector(ann.path)
		testenv.Must(t, err)
		ann.db.MustExec("CREATE SCHEMA " + l.bobsName)
		t.Cleanup(func() { ann.db.MustExec("DROP SCHEMA " + l.bobsName + " CASCADE") })
		l.hook = &lateHook{choose: "SET search_path = ", defaultTenant: "DEFAULT"}
		l.bob = s.openTable(t, ann.path+"&search_path="+l.bobsName, ann.table)
	}
	testenv.Must(t, l.bob.Migrate(t.Context()))

	wrap := func(conn fullConn) sqldriver.Conn { return lateHookConn{conn, l.hook} }
	db := sqlx.NewDb(sql.OpenDB(hookingConnector{connector, wrap}), s.driver)
	db.SetMaxOpenConns(2)
	t.Cleanup(func() { _ = db.Close() })
	l.hooked = &testStore{t: t, db: db, opts: slices.Concat(ann.opts, unprepared)}
	l.hooked.onlyFullBatches()
	return l
}

// claimAll sends the claims in one batch, and checks that each is granted.
func (l lateTenants) claimAll(ctx context.Context, claims []driver.ClaimParams) {
	atOnce(claims, func(p driver.ClaimParams) {
		if res, err := l.hooked.Claim(ctx, p); res.Decision != driver.DecisionClaimed || err != nil {
			l.hooked.t.Errorf("%q: got %v, %v; want a claim", p.Key.ID, res.Decision, err)
		}
	})
}

// awaitAnnsRecords waits until the stray claims are gone, which takes longer than their calls if
// the pool is slow.
func (l lateTenants) awaitAnnsRecords(want int) {
	l.ann.t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(10 * time.Millisecond) {
		var got int
		testenv.Must(l.ann.t, l.ann.db.Get(&got, "SELECT count(*) FROM "+l.ann.table))
		if got == want {
			return
		}
		if time.Now().After(deadline) {
			l.ann.t.Fatalf("the default tenant has %d records, want %d", got, want)
		}
	}
}

func TestBatchNeitherReplaysNorBlocksTheDefaultTenantsKeys(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		l, claims := newLateTenants(t, s), members("k")
		paid, unused := claims[:8], claims[8:]
		for _, p := range paid {
			testenv.Must(t, testenv.ErrorOf(withLease(t.Context(), l.ann, claimOf(p.Key.ID))))
		}

		l.claimAll(context.WithValue(t.Context(), schemaKey{}, l.bobsName), claims)
		atOnce(claims, l.bob.completeWithID)
		atOnce(paid, l.ann.replayID)
		l.awaitAnnsRecords(len(paid))
		atOnce(unused, func(p driver.ClaimParams) { l.ann.claimNew(claimOf(p.Key.ID)) })
	})
}

func TestResentClaimSurvivesIfTheBatchUsedTheCallersOwnTable(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		l, claims := newLateTenants(t, s), members("k")
		l.claimAll(t.Context(), claims)
		atOnce(claims, l.ann.completeWithID)
	})
}

func TestResentClaimSurvivesIfTheCleanupReachesTheCallersOwnTable(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		l, claims := newLateTenants(t, s), members("k")
		l.hook.isSticky = true
		l.claimAll(context.WithValue(t.Context(), schemaKey{}, l.bobsName), claims)
		atOnce(claims, l.bob.completeWithID)
	})
}
