package tests_test

import (
	"bytes"
	"context"
	sqldriver "database/sql/driver"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	mysqldialect "github.com/idem-go/idem/drivers/sql/internal/dialect/mysql"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/driverkit/batch"
	"github.com/idem-go/idem/internal/testenv"
)

// literalSessions change how a server reads a quoted string. In gbk, big5, and sjis, a character's
// second byte can be a backslash.
var literalSessions = []string{
	"",
	"&sql_mode=%27NO_BACKSLASH_ESCAPES%27",
	"&sql_mode=%27ANSI_QUOTES%27",
	"&charset=gbk",
	"&charset=big5",
	"&charset=sjis&sql_mode=%27ANSI,NO_BACKSLASH_ESCAPES%27",
	"&charset=latin1",
}

// troublesomeText would end a literal, or change its value, if it were escaped wrongly.
var troublesomeText = []string{
	"", "'", "''", `"`, `\`, `\'`, `\0`, "?", "\x00", "\x1a", "\n", " ", "-- ", "#", "/*", "*/", ";", "', 1, '", "NULL", "0", "a", "A",
	"\xbf'", "\xbf\\", "\x95\\", "\xa5", "\xff", "é", "😀", `[{"a":"00"},{"b_c":-1}]`,
}

func randomTroublesomeBytes(r *rand.Rand) []byte {
	data := []byte{}
	for range r.IntN(6) {
		if r.IntN(4) == 0 {
			data = append(data, byte(r.Uint32()))
		} else {
			data = append(data, troublesomeText[r.IntN(len(troublesomeText))]...)
		}
	}
	return data
}

// literalSession is a connection on which several statements can share one text, so that any data
// that became SQL would run.
type literalSession struct {
	sqlconn.Statements

	name string
}

func openLiteralSessions(t testing.TB) (sessions []literalSession) {
	t.Helper()
	for _, name := range onMySQLFamily {
		for _, params := range literalSessions {
			db := sqlx.MustOpen("mysql", testenv.Backend(t, servers[name].backend)+"&multiStatements=true"+params)
			tx := db.MustBegin()
			t.Cleanup(func() { _ = errors.Join(tx.Rollback(), db.Close()) })
			sessions = append(sessions, literalSession{sqlconn.WithLiterals(onlyText{sqlconn.StandardTx{Tx: tx}}), name + params})
		}
	}
	return sessions
}

// onlyText keeps a test from passing because the client sent the arguments itself.
type onlyText struct{ sqlconn.Statements }

func (o onlyText) Query(ctx context.Context, text string, _ []any, row func(scan func(...any) error) error) error {
	return o.Statements.Query(ctx, text, nil, row)
}

// checkEcho has the server return its arguments. The columns between them would move or disappear
// if a literal ended in the wrong place.
func (s literalSession) checkEcho(t *testing.T, data []byte, number int64) {
	t.Helper()
	data = append([]byte{}, data...) // nil would be NULL
	text := strings.ToValidUTF8(string(data), "")
	want := fmt.Sprintf("%x 1 %X 2 %X 3 %d;", data, data, text, number)

	var got string
	err := s.Query(t.Context(), "SELECT ?, 1, HEX(?), 2, HEX(?), 3, ?", []any{data, data, text, number}, func(scan func(...any) error) error {
		var raw []byte
		var rest [6]string
		err := scan(&raw, &rest[0], &rest[1], &rest[2], &rest[3], &rest[4], &rest[5])
		got += fmt.Sprintf("%x %s;", raw, strings.Join(rest[:], " "))
		return err
	})
	if got != want || err != nil {
		t.Fatalf("%s: got %q, %v; want %q", s.name, got, err, want)
	}
}

func TestLiteralsComeBackIntactAndStayData(t *testing.T) {
	t.Parallel()
	for _, session := range openLiteralSessions(t) {
		for b := range 256 {
			session.checkEcho(t, []byte{byte(b)}, int64(-b))
		}
		r := rand.New(rand.NewPCG(1, 2))
		for range 200 {
			session.checkEcho(t, randomTroublesomeBytes(r), int64(r.Uint64()))
		}
	}
}

func FuzzLiteralsComeBackIntactAndStayData(f *testing.F) {
	sessions := openLiteralSessions(f)
	for _, text := range troublesomeText {
		f.Add([]byte(text), int64(math.MinInt64))
	}
	f.Fuzz(func(t *testing.T, data []byte, number int64) {
		const longest = 64 << 10 // three copies of much more are left to the client
		for _, session := range sessions {
			session.checkEcho(t, data[:min(len(data), longest)], number)
		}
	})
}

// A process with the default settings has to find the same bytes, or a retry there would run again.
func TestAnyKeyAndOutcomeSurviveAnyModeAndCharacterSet(t *testing.T) {
	t.Parallel()
	for _, name := range onMySQLFamily {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			reader, r := servers[name].open(t), rand.New(rand.NewPCG(3, 4))
			for i, params := range literalSessions {
				single := servers[name].openTable(t, reader.path+params, reader.table)
				batched, err := idemsql.New(new(batch.Probe).Into(t.Context()), single.db, single.opts...)
				testenv.Must(t, err)

				for j := range 12 {
					p := claimOf(fmt.Sprint(i, "/", j, "/", string(randomTroublesomeBytes(r))))
					p.Fingerprint = append(randomTroublesomeBytes(r), '\\')
					done := completionOf(p, "'"+string(randomTroublesomeBytes(r)))
					if j%3 == 0 {
						_, err = single.Transact(t.Context(), driver.TransactParams{Claim: p}, func(context.Context, driver.ClaimResult) (driver.CompleteParams, error) {
							return done, nil
						})
					} else {
						store := []*idemsql.Store{single.Store, batched}[j%3-1]
						err = errors.Join(testenv.ErrorOf(store.Claim(t.Context(), p)), testenv.ErrorOf(store.Complete(t.Context(), done)))
					}
					testenv.Must(t, err)

					got := reader.mustClaim(claimOf(p.Key.ID), driver.DecisionCompleted)
					if !bytes.Equal(got.Outcome, done.Outcome) || !bytes.Equal(got.Fingerprint, p.Fingerprint) {
						t.Errorf("%s: got %q and %q, want %q and %q", params, got.Outcome, got.Fingerprint, done.Outcome, p.Fingerprint)
					}
				}
				testenv.Must(t, single.db.Close())
			}
		})
	}
}

func TestOutcomeIsStoredIfItsLiteralExceedsTheClientsPacketLimit(t *testing.T) {
	t.Parallel()
	s := servers["mysql"]
	s.params = "&maxAllowedPacket=65536"
	b, p, outcome := s.open(t), claimOf("export"), strings.Repeat("\x00", 40<<10)
	b.mustClaim(p, driver.DecisionClaimed)
	b.mustComplete(p, outcome)
	if got := b.mustClaim(claimOf("export"), driver.DecisionCompleted); string(got.Outcome) != outcome {
		t.Errorf("got %d bytes, want %d", len(got.Outcome), len(outcome))
	}
}

// The client escapes every zero byte, which would double this outcome.
func TestOutcomeThatAlmostFillsAPacketIsStoredWithInterpolateParams(t *testing.T) {
	t.Parallel()
	s := servers["mariadb"]
	s.params = "&interpolateParams=true"
	b := s.open(t)
	var packet int
	testenv.Must(t, b.db.Get(&packet, "SELECT @@max_allowed_packet"))
	p, outcome := claimOf("export"), strings.Repeat("\x00", packet*6/10)
	b.mustClaim(p, driver.DecisionClaimed)
	b.mustComplete(p, outcome)
	if got := b.mustClaim(claimOf("export"), driver.DecisionCompleted); string(got.Outcome) != outcome {
		t.Errorf("got %d bytes, want %d", len(got.Outcome), len(outcome))
	}
}

// Otherwise, a renewal would wait for the connection's next borrower, even a hung one.
func TestResultCanBeReadWhileAnotherCallUsesItsConnection(t *testing.T) {
	t.Parallel()
	b := servers["mysql"].open(t)
	db := b.db
	db.SetMaxOpenConns(1)
	conn, err := sqlconn.NewPool(sqlconn.Config{DB: db, Server: mysqldialect.Dialect.Server, Unprepared: true}).Borrow(t.Context())
	testenv.Must(t, err)
	res, err := conn.Statements(false).Exec(t.Context(), "INSERT INTO "+b.table+"_effects VALUES (LAST_INSERT_ID(?))", int64(7))
	conn.Release()
	testenv.Must(t, err)

	next, err := db.Conn(t.Context())
	testenv.Must(t, err)
	defer next.Close()
	testenv.Must(t, next.Raw(func(any) error {
		if id, err := res.LastInsertId(); id != 7 || err != nil { // this hangs if it needs the connection
			t.Errorf("got %d, %v; want 7", id, err)
		}
		return nil
	}))
}

// Each statement that stays on the server keeps its database, and can lose its ID to another.
func TestStoreLeavesNoPreparedStatementOnMySQL(t *testing.T) {
	t.Parallel()
	for _, name := range onMySQLFamily {
		b := servers[name].open(t)
		b.db.SetMaxOpenConns(1)
		testenv.Must(t, testenv.ErrorOf(verify(b.Store, driver.ExactlyOnce)))
		testenv.Must(t, testenv.ErrorOf(withLease(t.Context(), b, claimOf("leased"))))
		testenv.Must(t, errors.Join(b.inOwnTx(t.Context(), b.write("own")), b.inJoinedTx(t.Context(), b.write("joined"))))

		count := func(command string) (n int) {
			testenv.Must(t, b.db.QueryRow("SHOW SESSION STATUS LIKE 'Com_stmt_"+command+"'").Scan(new(string), &n))
			return n
		}
		if kept := count("prepare") - count("reprepare") - count("close"); kept != 0 {
			t.Errorf("%s: the session has %d statements, want none", name, kept)
		}
	}
}

// textTracer counts the statements whose text contains a secret.
type textTracer struct {
	secret string
	leaks  atomic.Int32
}

func (*textTracer) rewrite(statement string) string { return statement }

func (r *textTracer) before(request string) error {
	if strings.Contains(request, r.secret) || strings.Contains(request, hex.EncodeToString([]byte(r.secret))) {
		r.leaks.Add(1)
	}
	return nil
}

func TestTracerSeesNoKeyOrOutcomeInAStatement(t *testing.T) {
	t.Parallel()
	bare, tracer := servers["mysql"].open(t), &textTracer{secret: "4242-4242"}
	db := bare.interceptedPool(t, func() interceptor { return tracer })
	store, err := idemsql.New(t.Context(), db, bare.opts...)
	testenv.Must(t, err)
	traced := &testStore{Store: store, t: t, db: db}
	call := func(ctx context.Context) error {
		return testenv.ErrorOf(withTransaction(ctx, traced, claimOf(newID()+tracer.secret)))
	}

	testenv.Must(t, testenv.ErrorOf(withLease(t.Context(), traced, claimOf(tracer.secret))))
	testenv.Must(t, errors.Join(call(t.Context()), traced.inOwnTx(t.Context(), call), traced.inJoinedTx(t.Context(), call)))
	if n := tracer.leaks.Load(); n != 0 {
		t.Errorf("%d statements contained the secret, want none", n)
	}
}

// databaseChooser selects a database whenever a connection is borrowed.
type databaseChooser struct {
	fullConn

	database *string
}

func (c databaseChooser) ResetSession(ctx context.Context) error {
	return testenv.ErrorOf(c.ExecContext(ctx, "USE "+*c.database, nil))
}

func TestTenantThatIsChosenWithUSEReceivesItsOwnOutcome(t *testing.T) {
	t.Parallel()
	for _, name := range onMySQLFamily {
		s := servers[name]
		home := s.open(t)
		config, err := mysql.ParseDSN(home.path)
		testenv.Must(t, err)
		connector, err := mysql.NewConnector(config)
		testenv.Must(t, err)
		ann, bob := config.DBName, home.table
		home.db.MustExec("CREATE DATABASE " + bob)
		t.Cleanup(func() { home.db.MustExec("DROP DATABASE " + bob) })
		config.DBName = bob
		testenv.Must(t, s.openTable(t, config.FormatDSN(), home.table).Migrate(t.Context()))

		current := ann
		b := home.withWrappedConns(connector, func(conn fullConn) sqldriver.Conn { return databaseChooser{conn, &current} })
		for kind, call := range callers {
			for _, current = range []string{ann, bob} {
				if res, err := call(t.Context(), b, claimOf(kind)); res.Decision != driver.DecisionClaimed || err != nil {
					t.Errorf("%s, %s in %s: got %v, %v; want a claim", name, kind, current, res.Decision, err)
				}
			}
		}
	}
}
