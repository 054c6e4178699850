package tests_test

import (
	"context"
	"database/sql"
	"errors"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

func (b *testStore) wantWarning(want string) {
	b.t.Helper()
	if warnings, err := verify(b.Store, driver.ExactlyOnce); err != nil || !strings.Contains(strings.Join(warnings, "\n"), want) {
		b.t.Errorf("got %q, %v; want a warning with %q", warnings, err, want)
	}
}

func TestVerifyNamesEachMissingPrivilege(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		admin := s.open(t)
		b := s.restricted(t, admin)
		if warnings, err := verify(b.Store, driver.AtLeastOnce); err != nil || strings.Contains(strings.Join(warnings, ""), "the server rejected") {
			t.Errorf("with all privileges: got %q, %v; want no refusal", warnings, err)
		}
		var user string
		testenv.Must(t, b.db.Get(&user, "SELECT CURRENT_USER"))
		for _, privilege := range []string{"INSERT", "UPDATE", "DELETE"} {
			admin.db.MustExec("REVOKE " + privilege + " ON " + b.table + " FROM " + strings.TrimSuffix(user, "@%"))
			b.wantWarning("the server rejected " + privilege)
		}
	})
}

func TestUserWhoCanClaimKeysButNotStoreOutcomesIsRefused(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		admin := s.open(t)
		b := s.restricted(t, admin)
		var user string
		testenv.Must(t, b.db.Get(&user, "SELECT CURRENT_USER"))
		admin.db.MustExec("REVOKE UPDATE ON " + b.table + " FROM " + strings.TrimSuffix(user, "@%"))
		b.wantCallRefusal("grant this user UPDATE")
	})
}

func TestSessionThatLosesOrInventsRecordsIsRefusedUntilItsDSNFollowsTheAdvice(t *testing.T) {
	t.Parallel()
	advicePattern := regexp.MustCompile(`(\S+=\S+) (to|in) the DSN`)
	for name, isolation := range map[string]string{"mysql": "transaction_isolation", "mariadb": "tx_isolation"} {
		s := servers[name]
		b := s.open(t)
		for params, want := range map[string]string{
			"&completion_type=1":                        "completion_type=CHAIN",
			"&" + isolation + "=%27READ-UNCOMMITTED%27": "READ-UNCOMMITTED",
		} {
			refusal := s.openTable(t, b.path+params, b.table).wantCallRefusal(want)
			corrected := s.openTable(t, b.path+"&"+advicePattern.FindStringSubmatch(refusal)[1], b.table)
			testenv.Must(t, testenv.ErrorOf(verify(corrected.Store, driver.ExactlyOnce)))
		}
	}
}

func TestReadUncommittedIsRefusedOnlyWhereItShowsUncommittedRows(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		_, err := idemsql.New(t.Context(), s.open(t).db, idemsql.WithTxOptions(sql.TxOptions{Isolation: sql.LevelReadUncommitted}))
		if refused := err != nil; refused != s.isMySQL() {
			t.Errorf("got %v, want an error only on MySQL and MariaDB", err)
		}
	})
}

func TestVerifyNoticesATableThatCanLoseOrHideRecords(t *testing.T) {
	t.Parallel()
	s := servers["postgres"]
	b := s.open(t)
	b.db.MustExec("ALTER TABLE " + b.table + " ENABLE ROW LEVEL SECURITY")
	s.restricted(t, b).wantWarning("row-level security")
	b.db.MustExec("ALTER TABLE " + b.table + " SET UNLOGGED")
	b.wantCallRefusal("SET LOGGED, or accept the risk")
}

func TestPurgeWorksWithSafeUpdates(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"mysql", "mariadb"} {
		s := servers[name]
		s.params = "&sql_safe_updates=1"
		b := s.open(t)
		for _, id := range []string{"a", "b", "c"} {
			b.mustClaim(claimOf(id), driver.DecisionClaimed)
		}
		if _, err := b.Purge(t.Context(), driver.PurgeParams{Limit: 100}); err != nil {
			t.Errorf("%s: got %v, want no error", name, err)
		}
	}
}

func TestSelectLimitOfTheSessionHidesNoStep(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"mysql", "mariadb"} {
		s := servers[name]
		s.params = "&sql_select_limit=1"
		b := s.open(t)

		var keys []driver.StepsParams
		for _, id := range []string{"a", "b", "c"} {
			key := claimOf(id)
			generation := b.mustClaim(key, driver.DecisionClaimed).Generation
			keys = append(keys, driver.StepsParams{Key: key.Key, Generation: generation})
			for _, step := range []string{"charge", "ship"} {
				p := claimOf(id + step)
				b.mustClaim(p, driver.DecisionClaimed)
				_, err := b.Complete(t.Context(), driver.CompleteParams{
					Key: p.Key, Token: p.Token, To: driver.StateCompleted, Outcome: []byte("done"), Retention: time.Hour, Format: 1,
					Step: &driver.StepOf{Key: key.Key, Generation: generation, Name: step},
				})
				testenv.Must(t, err)
			}
		}

		for _, key := range keys {
			if got, err := b.Steps(t.Context(), key); err != nil || len(got.Steps) != 2 {
				t.Errorf("%s: got %v, %v, want two steps", name, got.Steps, err)
			}
		}
	}
}

func TestVerifyRefusesEmptyStringIsNull(t *testing.T) {
	t.Parallel()
	s := servers["mariadb"]
	s.params = "&sql_mode=EMPTY_STRING_IS_NULL"
	if _, err := verify(s.open(t).Store, driver.AtLeastOnce); !errors.Is(err, driver.ErrUnfit) {
		t.Errorf("got %v, want ErrUnfit", err)
	}
}

func TestAdviceOnSQLModeWarnsAboutTheApplicationsStatements(t *testing.T) {
	t.Parallel()
	s := servers["mariadb"]
	b := s.open(t)
	for _, mode := range []string{"EMPTY_STRING_IS_NULL", "SIMULTANEOUS_ASSIGNMENT"} {
		_, err := verify(s.openTable(t, b.path+"&sql_mode="+mode, b.table).Store)
		testenv.WantMessage(t, err, mode, "check your own")
	}
}

func TestOpenRefusesOnlyAConnectionThatConvertsArguments(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"mysql", "mariadb"} {
		s := servers[name]
		b := s.open(t)
		for params, want := range map[string]error{
			"&collation_connection=utf8_unicode_ci":                        driver.ErrUnfit,
			"&collation_connection=utf8_unicode_ci&interpolateParams=true": driver.ErrUnfit,
			"&character_set_client=latin1":                                 driver.ErrUnfit,
			"&character_set_client=latin1&character_set_connection=latin1": nil,
			"&collation_connection=utf8mb4_bin":                            nil,
			"&character_set_connection=binary":                             nil,
			"&charset=utf8":                                                nil,
		} {
			db := s.pool(t, b.path+params)
			if _, err := idemsql.Open(t.Context(), db, b.opts...); !errors.Is(err, want) {
				t.Errorf("%s with %s: got %v, want %v", name, params, err, want)
			}
			testenv.Must(t, db.Close())
		}
	}
}

func TestVerifyRefusesAViewUntilItCanStoreOutcomes(t *testing.T) {
	t.Parallel()
	s := servers["postgres"]
	base := s.open(t)
	view := testenv.UniqueName()
	base.db.MustExec("CREATE VIEW " + view + " AS TABLE " + base.table)
	base.db.MustExec("CREATE VIEW " + view + "_version AS TABLE " + base.table + "_version")
	defer base.db.MustExec("DROP VIEW " + view + ", " + view + "_version")
	b := s.openTable(t, base.path, view)
	b.wantCallRefusal("is a view")

	base.db.MustExec("CREATE OR REPLACE VIEW " + view + " AS SELECT *, cmin, ctid FROM " + base.table) //nolint:unqueryvet // the view needs every column
	if warnings, err := verify(b.Store, driver.AtLeastOnce); err != nil || strings.Contains(strings.Join(warnings, ""), "is a view") {
		t.Errorf("got %q, %v; want no warning about the view", warnings, err)
	}
	claim := claimOf("k")
	b.mustClaim(claim, driver.DecisionClaimed)
	b.mustComplete(claim, "paid")
}

func TestProcessesMigrateTogetherUnderSerializable(t *testing.T) {
	t.Parallel()
	s := servers["postgres/pgx"]
	dsn := testenv.Backend(t, s.backend) + "&default_transaction_isolation=serializable"
	table := testenv.UniqueName()
	var processes [6]*testStore
	for i := range processes {
		processes[i] = s.openTable(t, dsn, table)
	}
	var wg sync.WaitGroup
	for _, b := range processes {
		wg.Go(func() {
			if err := b.Migrate(t.Context()); err != nil {
				t.Errorf("got %v, want no error", err)
			}
		})
	}
	wg.Wait()
	processes[0].db.MustExec("DROP TABLE " + table + ", " + table + "_version")
}

func TestTransactionMayChangeItsSearchPath(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"postgres", "postgres/unprepared"} {
		s := servers[name]
		b := s.open(t)
		tenant := testenv.UniqueName()
		b.db.MustExec("CREATE SCHEMA " + tenant)
		t.Cleanup(func() { b.db.MustExec("DROP SCHEMA " + tenant + " CASCADE") })
		enter := func(ctx context.Context) error {
			tx, _ := idemsql.Tx(ctx)
			_, err := tx.ExecContext(ctx, "SET LOCAL search_path = "+tenant)
			return err
		}
		joined := func(id string, want driver.Decision) {
			tx := b.db.MustBegin()
			tx.MustExec("SET LOCAL search_path = " + tenant)
			res, err := b.transact(b.Join(t.Context(), tx), claimOf(id), enter)
			if err = errors.Join(err, tx.Commit()); err != nil || res.Claim.Decision != want {
				t.Errorf("%s, %s: got %v, %v; want %v", name, id, res.Claim.Decision, err, want)
			}
		}

		_, err := b.transact(t.Context(), claimOf("own"), enter)
		testenv.Must(t, err)
		joined("own", driver.DecisionCompleted)
		joined("joined", driver.DecisionClaimed)
		b.mustClaim(claimOf("joined"), driver.DecisionCompleted)

		// A tenant that has its own table keeps its records there.
		testenv.Must(t, s.openTable(t, b.path+"&search_path="+tenant, b.table).Migrate(t.Context()))
		joined("own", driver.DecisionClaimed)
		joined("own", driver.DecisionCompleted)
	}
}

func TestClaimOutlastsAPoolOfCutConnections(t *testing.T) {
	t.Parallel()
	const size = 12
	s := servers["postgres/pgx"]
	b, proxy := s.through(t, s.open(t))
	b.db.SetMaxOpenConns(size)
	b.db.SetMaxIdleConns(size)
	for _, id := range []string{"not prepared", "prepared", "transaction"} {
		var conns [size]*sqlx.Conn
		for i := range conns {
			var err error
			conns[i], err = b.db.Connx(t.Context())
			testenv.Must(t, err)
		}
		for _, c := range conns {
			testenv.Must(t, c.Close())
		}
		proxy.Cut()

		if id == "transaction" {
			_, err := b.transact(t.Context(), claimOf(id), b.write(id))
			testenv.Must(t, err)
		} else {
			b.mustClaim(claimOf(id), driver.DecisionClaimed)
		}
	}
}
