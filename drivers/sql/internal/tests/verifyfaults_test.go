package tests_test

import (
	"bytes"
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// unpreparableConnector fails to prepare the statements that contain text.
type unpreparableConnector struct {
	sqldriver.Connector

	text string
	fail func() error
}

func (c unpreparableConnector) Connect(ctx context.Context) (sqldriver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return unpreparableConn{conn.(fullConn), c}, nil
}

type unpreparableConn struct {
	fullConn

	connector unpreparableConnector
}

func (c unpreparableConn) PrepareContext(ctx context.Context, query string) (sqldriver.Stmt, error) {
	if strings.Contains(query, c.connector.text) {
		return nil, c.connector.fail()
	}
	return c.fullConn.PrepareContext(ctx, query)
}

// failingToPrepare opens another store on b's MySQL table.
func (b *testStore) failingToPrepare(text string, fail func() error) *testStore {
	b.t.Helper()
	connector, err := mysql.MySQLDriver{}.OpenConnector(b.path)
	testenv.Must(b.t, err)
	db := sql.OpenDB(unpreparableConnector{connector, text, fail})
	b.t.Cleanup(func() { _ = db.Close() })

	other := *b
	other.Store, err = idemsql.New(b.t.Context(), db, b.opts...)
	testenv.Must(b.t, err)
	return &other
}

// Each of these occurs in only one of the statements that Verify prepares.
const inColumnsQuery, inKeysQuery, inRead = "collation_name", "non_unique", "SELECT CONCAT_WS"

func TestVerifyWarnsIfItMayNotCheckTheTable(t *testing.T) {
	t.Parallel()
	b := servers["mysql"].open(t)
	for _, text := range []string{inColumnsQuery, inKeysQuery} {
		for _, number := range []uint16{1105, 1142, 1148, 1235} { // unknown error, access denied, not allowed, and not supported
			rejection := &mysql.MySQLError{Number: number, Message: "rejected"}
			b.failingToPrepare(text, func() error { return rejection }).wantTableWarning("was not checked (" + rejection.Error())
		}
	}
}

func TestInterruptedVerifyFailsWithoutBlamingTheTable(t *testing.T) {
	t.Parallel()
	b := servers["mysql"].open(t)
	for _, text := range []string{inColumnsQuery, inKeysQuery} {
		for _, cause := range []error{mysql.ErrInvalidConn, context.Canceled} {
			ctx, cancel := context.WithCancel(t.Context())
			interrupted := b.failingToPrepare(text, func() error {
				if errors.Is(cause, context.Canceled) {
					cancel()
				}
				return cause
			})
			if _, err := interrupted.Verify(ctx, driver.VerifyParams{}); !errors.Is(err, cause) || errors.Is(err, driver.ErrUnfit) {
				t.Errorf("at %q: got %v, want %v without ErrUnfit", text, err, cause)
			}
			cancel()
		}
	}
}

func TestSessionSettingsDoNotHideAMissingKey(t *testing.T) {
	t.Parallel()
	for _, name := range onMySQLFamily {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := servers[name]
			intact, altered := s.open(t), s.open(t)
			altered.alter(replaceKey + "ADD PRIMARY KEY (scope, id, claimed_at)")
			for _, params := range []string{"&collation=utf8_unicode_ci", "&sql_select_limit=1", "&sql_mode=ANSI", "&interpolateParams=true"} {
				s.openTable(t, intact.path+params, intact.table).wantTableWarning("")
				s.openTable(t, altered.path+params, altered.table).wantRefusal(lacksKey)
			}
		})
	}
}

func TestVerifyFailsIfTheServerRefusesASecondConnection(t *testing.T) {
	t.Parallel()
	s := servers["postgres"]
	b, p := s.through(t, s.open(t))
	b.db.SetMaxOpenConns(2)
	p.Handle(func(m faults.Message) faults.Fault {
		if m.Direction == faults.ToServer && bytes.Contains(m.Data, inLogin) {
			return faults.CutBefore
		}
		return faults.Pass
	})
	if _, err := verify(b.Store); err == nil || errors.Is(err, driver.ErrUnfit) {
		t.Errorf("got %v, want the connection's error", err)
	}
}

// The proxy changes Verify's query, because other tests share the server's settings.
func TestVerifyRefusesAtMostOnceIfMySQLCanLoseCommits(t *testing.T) {
	t.Parallel()
	s := servers["mysql"]
	b, p := s.through(t, s.open(t))
	for _, c := range []struct {
		flush, sync int
		unfit       bool
	}{{1, 1, false}, {2, 1, true}, {1, 0, true}} {
		const settings = "@@innodb_flush_log_at_trx_commit, @@log_bin, @@sync_binlog"
		values := fmt.Appendf(nil, "%d, 1, %-*d", c.flush, len(settings)-len("1, 1, "), c.sync)
		p.Handle(func(m faults.Message) faults.Fault {
			copy(m.Data, bytes.Replace(m.Data, []byte(settings), values, 1))
			return faults.Pass
		})
		if _, err := verify(b.Store, driver.AtMostOnce); errors.Is(err, driver.ErrUnfit) != c.unfit {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

// A pooler may reject prepared statements.
func TestVerifyPreparesNoStatementThatCallsWouldNotUse(t *testing.T) {
	t.Parallel()
	b := servers["mysql"].open(t, idemsql.WithoutPreparedStatements())
	testenv.Must(t, testenv.ErrorOf(verify(b.failingToPrepare(inRead, func() error { return errors.ErrUnsupported }).Store)))
}
