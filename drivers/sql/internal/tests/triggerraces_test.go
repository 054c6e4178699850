package tests_test

import (
	"context"
	"database/sql"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/mysql"
	"github.com/idem-go/idem/internal/testenv"
)

// A transaction that enqueued the same job keeps the key's named lock for a moment after it rolls
// back.
func TestJobIsStoredDespiteATriggerAndACompetitorsLock(t *testing.T) {
	t.Parallel()
	withEachRowCount(t, func(t *testing.T, s server) {
		t.Helper()
		s.hasTriggers = true
		b := s.open(t)
		job := claimOf("job")
		job.Input = []byte("input")
		competitor := s.openWithOneConn(t, b)
		competitor.db.MustExec("DO GET_LOCK(CONCAT('idem:', LEFT(SHA2(CONCAT(DATABASE(), ?), 256), 56)), 0)", mysql.Dialect.LockOf(b.table, job.Key))

		var scheduled driver.ClaimResult
		_, err := b.transact(t.Context(), claimOf("order"), func(ctx context.Context) (err error) {
			scheduled, err = b.Schedule(ctx, job)
			return err
		})
		if err != nil || scheduled.Decision != driver.DecisionClaimed {
			t.Fatalf("got %v, %v; want the job stored", scheduled.Decision, err)
		}
		b.mustSchedule("job", "another input", driver.DecisionInFlight)
	})
}

// An online schema change adds its triggers one at a time, and each of them waits for the open
// transactions.
func TestStatementPreparedDuringCreateTriggerDoesNotKeepFailing(t *testing.T) {
	t.Parallel()
	s := servers["mariadb"]
	admin := s.open(t)
	admin.alter("CREATE TRIGGER {table}_d AFTER DELETE ON {table} FOR EACH ROW DELETE FROM {table}_effects")
	b := s.openWithOneConn(t, admin)
	open := admin.db.MustBegin()
	defer func() { _ = open.Rollback() }()
	open.MustExec("DELETE FROM " + b.table + " WHERE FALSE")

	var blocked sync.WaitGroup
	var triggerErr error
	blocked.Go(func() {
		_, triggerErr = admin.db.Exec(strings.ReplaceAll(
			"CREATE TRIGGER {table}_i AFTER INSERT ON {table} FOR EACH ROW INSERT INTO {table}_effects VALUES ('copy')", "{table}", b.table))
	})
	admin.awaitMetadataLockWaits(1)
	blocked.Go(func() { _, _ = b.Claim(t.Context(), claimOf("during")) }) // this one may fail
	admin.awaitMetadataLockWaits(2)
	testenv.Must(t, open.Rollback())
	blocked.Wait()
	testenv.Must(t, triggerErr)

	b.mustClaim(claimOf("after"), driver.DecisionClaimed)
}

func (b *testStore) awaitMetadataLockWaits(want int) {
	b.t.Helper()
	poll, giveUp := time.Tick(5*time.Millisecond), time.After(2*time.Minute)
	for {
		var sessions []struct {
			State     sql.NullString `db:"State"`
			Statement sql.NullString `db:"Info"`
		}
		testenv.Must(b.t, b.db.Unsafe().Select(&sessions, "SHOW FULL PROCESSLIST"))
		waiting := 0
		for _, session := range sessions {
			if strings.Contains(session.State.String, "table metadata lock") && strings.Contains(session.Statement.String, b.table) {
				waiting++
			}
		}
		if waiting >= want {
			return
		}

		select {
		case <-poll:
		case <-giveUp:
			b.t.Fatalf("%d statements wait for the table, want %d", waiting, want)
		}
	}
}

func TestMissingRecordsTableCostsNoConnection(t *testing.T) {
	t.Parallel()
	s := servers["mariadb"]
	b := s.openTable(t, testenv.Backend(t, s.backend), "Never_Created")
	b.db.SetMaxOpenConns(1)
	var before, after int
	testenv.Must(t, b.db.Get(&before, "SELECT CONNECTION_ID()"))
	testenv.WantMessage(t, testenv.ErrorOf(b.Claim(t.Context(), claimOf("k"))), "doesn't exist")
	testenv.Must(t, b.db.Get(&after, "SELECT CONNECTION_ID()"))
	if before != after {
		t.Errorf("got connection %d after the error, want %d", after, before)
	}
}
