package idemsql

import (
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row/param"
)

var scheduledJob = driver.ClaimParams{
	Key: driver.Key{Scope: "emails", ID: "receipt-1"}, Token: driver.Token{1}, Lease: time.Minute,
	OnLapse: driver.TakeOver, Guarantee: driver.AtLeastOnce, Format: 1, Input: []byte("input"),
}

func TestJobIsRefusedAfterItsTransactionEnded(t *testing.T) {
	t.Parallel()
	server := newStubServer(t, SQLite, nil)
	tx := server.begin(t)
	tx.ended.Store(true)
	if _, err := server.store.Schedule(tx, scheduledJob); !errors.Is(err, errTransactionEnded) {
		t.Errorf("got %v, want %v", err, errTransactionEnded)
	}
}

func TestJobIsNotStoredIfItsTableCannotBeFound(t *testing.T) {
	t.Parallel()
	server := newStubServer(t, PostgreSQL, stubReplies{stmt.Schedule: stubRow(100)})
	db := &server.store.db
	server.set(stubReplies{db.table.expand(db.dialect.SearchPath.FindSchemaQuery): {err: errDeadlock}})
	tx := server.begin(t)
	tx.begunBy = &storeTx{db: &newStubServer(t, PostgreSQL, nil, WithTable("other")).store.db}
	tx.begunBy.tableOfClaim = tableOfClaim{schema: []byte("tenant"), searchPath: []byte("{tenant}")}

	if _, err := server.store.Schedule(tx, scheduledJob); !errors.Is(err, driver.ErrConflict) || len(server.requests(stmt.Schedule)) > 0 {
		t.Errorf("got %v and %d jobs, want ErrConflict and none", err, len(server.requests(stmt.Schedule)))
	}
}

func TestJobTakesAMySQLKeyLockOnlyIfAGuardWillReleaseIt(t *testing.T) {
	t.Parallel()
	for _, guarded := range []bool{true, false} {
		server := newStubServer(t, MySQL, stubReplies{stmt.ClaimInTx: {err: errDiskFull}})
		tx := server.begin(t)
		tx.hasGuard = guarded
		_, err := server.store.Schedule(tx, scheduledJob)
		if lock := server.lastArgs(stmt.ClaimInTx)[param.Lock]; !errors.Is(err, errDiskFull) || (lock != nil) != guarded {
			t.Errorf("with a guard: %t, got %v and the lock %v", guarded, err, lock)
		}
	}
}

// PostgreSQL always reports an insert, so a record with the job's token isn't the job.
func TestJobWhoseTokenWasAlreadyReleasedIsLost(t *testing.T) {
	t.Parallel()
	released := stubRecord(driver.StateReleased, scheduledJob.Token, "1000", "0")
	existing := stubRow(slices.Concat([]sqldriver.Value{stmt.RecordExists}, released, []sqldriver.Value{nil, nil, false})...)
	server := newStubServer(t, PostgreSQL, stubReplies{stmt.ClaimInTx: existing})
	if _, err := server.store.Schedule(server.begin(t), scheduledJob); !errors.Is(err, driver.ErrLost) {
		t.Errorf("got %v, want ErrLost", err)
	}
}

func TestOnlyATransactionsFirstJobsTakeTheirOwnKeyLocks(t *testing.T) {
	t.Parallel()
	for kind, want := range map[Dialect]int{MySQL: maxJobsWithKeyLocks, PostgreSQL: maxJobsWithKeyLocks + 1} { // on PostgreSQL, the rest share one
		server := newStubServer(t, kind, stubReplies{stmt.ClaimInTx: {err: errDiskFull}})
		tx := server.begin(t)
		tx.hasGuard = kind == MySQL
		locks := map[string]bool{}
		for i := range maxJobsWithKeyLocks + 3 {
			job := scheduledJob
			job.Key.ID = strconv.Itoa(i)
			_, _ = server.store.Schedule(tx, job)
			if lock := server.lastArgs(stmt.ClaimInTx)[param.Lock]; lock != nil && lock != int64(0) {
				locks[fmt.Sprint(lock)] = true
			}
		}
		if len(locks) != want {
			t.Errorf("%v: got %d locks, want %d", kind, len(locks), want)
		}
	}
}
