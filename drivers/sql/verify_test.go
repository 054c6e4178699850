package idemsql

import (
	"context"
	sqldriver "database/sql/driver"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/testenv"
)

const (
	schemaVersionQuery = "SELECT coalesce(max(version), 0) FROM idem_records_version"
	settingsWarning    = "a setting is risky"
)

// stageFitSchema makes s pass verification, with one warning from the dialect's own checks.
func stageFitSchema(s *stagedStore) {
	one := []stagedReply{stagedRow(stagedValues(int64(1)))}
	s.stage(staging{s.db.table.expand(s.db.dialect.Schema.HasVersionTable): one, schemaVersionQuery: one, "has index": one})
	s.db.dialect.Verify = func(_ context.Context, v *dialect.Verification) error {
		v.Warnf(settingsWarning)
		return nil
	}
	if s.db.dialect.VerifyWrites != nil {
		s.db.dialect.VerifyWrites = func(ctx context.Context, _ *dialect.Verification) error { return s.replyTo(ctx, "verify writes").err }
	}
}

// wantVerifyWarnings fails the test unless res has stageFitSchema's warning, followed by one for
// each text.
func wantVerifyWarnings(t *testing.T, res driver.VerifyResult, texts ...string) {
	t.Helper()
	texts = append([]string{settingsWarning}, texts...)
	matches := strings.Contains
	if !slices.EqualFunc(res.Warnings, texts, matches) {
		t.Errorf("got the warnings %q, want %q", res.Warnings, texts)
	}
}

func TestVerifyTellsAnUnfitDatabaseFromAFailedCheckAndFromARisk(t *testing.T) {
	t.Parallel()
	type check struct {
		kind     Dialect
		change   func(*stagedStore)
		replies  staging
		want     []error
		warnings []string
		requests []string
	}
	failure := []stagedReply{stagedFailure}
	failed := []error{errStagedRequest}
	unprepared := func(s *stagedStore) { s.db.config.unprepared = true }
	inCluster := func(s *stagedStore) {
		s.db.clusterSyncSetting = &sqlconn.Setting{On: "wait for nodes", Off: "stop waiting"}
	}
	runStagedCases(t, map[string]check{
		"PostgreSQL": {
			kind:     PostgreSQL,
			requests: []string{"trial INSERT", "trial UPDATE", "trial DELETE", "prepare read", "prepare claim in tx", "prepare public.locate"},
		},
		"SQLite":            {kind: SQLite, requests: []string{"verify writes", "no trial INSERT", "no prepare take over"}},
		"a pooler":          {kind: PostgreSQL, change: unprepared, requests: []string{"no prepare read"}},
		"a cluster":         {kind: MySQL, change: inCluster, requests: []string{"wait for nodes", "has index", "stop waiting", "no prepare read"}},
		"a node that's out": {kind: MySQL, change: inCluster, replies: staging{"wait for nodes": failure}, want: failed},

		"no connection":         {kind: PostgreSQL, replies: staging{"connect": failure}, want: failed},
		"no version":            {kind: PostgreSQL, replies: staging{schemaVersionQuery: failure}, want: failed},
		"no index check":        {kind: PostgreSQL, replies: staging{"has index": failure}, want: failed},
		"no locating statement": {kind: PostgreSQL, replies: staging{"prepare public.locate": failure}, want: failed},
		"no default schema": {
			kind: PostgreSQL, change: func(s *stagedStore) { s.db.qualifiedTable.Store(nil) },
			replies: staging{"default schema": failure}, want: failed,
		},
		"a server that's shutting down": {kind: PostgreSQL, replies: staging{"prepare read": {{err: errShutdown}}}, want: []error{errShutdown}},
		"a connection that breaks once": {kind: PostgreSQL, replies: staging{"trial UPDATE": {{err: io.EOF}, {}}}},

		"a missing column": {kind: PostgreSQL, replies: staging{"prepare read": {{err: stateError("42703")}}}, want: []error{driver.ErrUnfit}},
		"a missing column behind the second pool": {
			kind: PostgreSQL, change: (*stagedStore).addSecondPool,
			replies: staging{"prepare read": {{}, {err: stateError("42703")}}}, want: []error{driver.ErrUnfit},
		},
		"the first format behind a pooler": {
			kind: SQLite, change: unprepared,
			replies: staging{"SELECT name FROM pragma_table_info('idem_records') ORDER BY cid": {stagedRow(stagedValues("scope"))}},
			want:    []error{driver.ErrUnfit},
		},
		"a converted column": {kind: PostgreSQL, replies: staging{"trial UPDATE": {{err: stateError("42804")}}}, want: []error{driver.ErrUnfit}},

		"a missing privilege": {
			kind: PostgreSQL, replies: staging{"trial DELETE": {{err: stateError("42501")}}}, warnings: []string{"rejected DELETE"},
		},
		"hidden sessions": {kind: PostgreSQL, replies: staging{"sessions": failure}, warnings: []string{"cannot list"}},
	}, func(t *testing.T, c check) {
		t.Helper()
		s := newStagedStore(t, c.kind, nil)
		stageFitSchema(s)
		s.stage(c.replies)
		if c.change != nil {
			c.change(s)
		}
		res, err := s.Verify(t.Context(), driver.VerifyParams{})
		wantExactly(t, err, c.want...)
		if err == nil {
			wantVerifyWarnings(t, res, c.warnings...)
		}
		s.wantRequests(c.requests...)
	})
}

func TestCanceledVerifyBlamesNoPrivilege(t *testing.T) {
	t.Parallel()
	runStagedCases(t, map[string]string{"to write": "trial DELETE", "to list sessions": "sessions"}, func(t *testing.T, request string) {
		t.Helper()
		s := newStagedStore(t, PostgreSQL, nil, WithoutPreparedStatements())
		stageFitSchema(s)
		s.stage(staging{request: {stagedAfter(2*time.Second, stagedFailure)}})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if res, err := s.Verify(ctx, driver.VerifyParams{}); !errors.Is(err, context.DeadlineExceeded) {
			wantVerifyWarnings(t, res)
		}
	})
}

func TestVerifyWarnsOfAConnectionThatTheClientDoesNotClose(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, PostgreSQL, staging{"read": {stagedAfter(time.Minute, stagedReply{}), {}}})
		s.DB().SetMaxOpenConns(3)
		stageFitSchema(s)
		testenv.Must(t, testenv.ErrorOf(commitMarks{&s.db}.IsVisible(t.Context(), stagedMark)))
		time.Sleep(10 * time.Second)

		res, err := s.Verify(t.Context(), driver.VerifyParams{})
		testenv.Must(t, err)
		wantVerifyWarnings(t, res, "has not closed 1 unresponsive")
	})
}

// undialablePool is a native pool whose client changed how it connects.
type undialablePool struct{ stagedNativePool }

func (*undialablePool) Connector() sqldriver.Connector { return nil }

func TestVerifyWarnsIfTheWatchdogCannotConnectOutsideANativePool(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		pool := new(undialablePool)
		s := pool.newStore(t, pool, nil)
		stageFitSchema(s)
		res, err := s.Verify(t.Context(), driver.VerifyParams{})
		testenv.Must(t, err)
		wantVerifyWarnings(t, res, "cannot connect outside the pool")
	})
}

func TestVerifyReconnectsOnlyAfterItFindsAReadOnlyServer(t *testing.T) {
	t.Parallel()
	runStagedCases(t, map[string]bool{"read-only": true, "unfit for another reason": false}, func(t *testing.T, readOnly bool) {
		t.Helper()
		s := newStagedStore(t, PostgreSQL, nil)
		stageFitSchema(s)
		s.db.dialect.Verify = func(_ context.Context, v *dialect.Verification) error {
			v.ReadOnly = readOnly
			return dialect.Unfit("unfit")
		}
		wantExactly(t, testenv.ErrorOf(s.Verify(t.Context(), driver.VerifyParams{})), driver.ErrUnfit)
		s.wantRequests(stagedOnlyIf(readOnly, "close"))
	})
}
