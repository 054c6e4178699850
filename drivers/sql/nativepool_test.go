package idemsql

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/nativesql"
	"github.com/idem-go/idem/internal/testenv"
)

// A second release could give away a connection that another call has borrowed since.
func TestLentConnectionIsGivenBackExactlyOnce(t *testing.T) {
	t.Parallel()
	type ending struct {
		replies  staging
		want     []error
		requests []string // all those of the pool and its transaction
	}
	runStagedCases(t, map[string]ending{
		"a commit": {requests: []string{"lend", "release"}},
		"a replay": {
			replies:  staging{"claim in tx": {stagedRefusal(stagedOtherOutcome)}},
			requests: []string{"lend", "native rollback", "release"},
		},
		"a failed function": {
			replies: staging{"function": stagedFailedFunction},
			want:    []error{errStagedFunction}, requests: []string{"lend", "native rollback", "release"},
		},
		"no connection": {replies: staging{"lend": {stagedFailure}}, want: []error{errStagedRequest}, requests: []string{"lend"}},
		"a read-only server": {
			replies:  staging{"claim in tx": {{err: stateError("25006")}, stagedClaimIn("public", "{public}")}},
			requests: []string{"lend", "native rollback", "discard idle", "detach", "release", "lend", "release"},
		},
	}, func(t *testing.T, c ending) {
		t.Helper()
		pool := new(stagedLender)
		s := pool.newStore(t, pool, c.replies)
		wantExactly(t, testenv.ErrorOf(s.call(t.Context(), "order", nil)), c.want...)
		s.settle()
		got := slices.DeleteFunc(s.requests(), func(name string) bool {
			return !slices.Contains([]string{"lend", "native rollback", "discard idle", "detach", "release"}, name)
		})
		if !slices.Equal(got, c.requests) {
			t.Errorf("got the requests %q, want %q", got, c.requests)
		}
	})
}

// If both pools draw on the same connections, holding one from each would soon deadlock.
func TestNativeTransactionHoldsNoConnectionOfDatabaseSQL(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		pool := new(stagedNativePool)
		s := pool.newStore(t, pool, nil)
		res, err := s.call(t.Context(), "order", func(ctx context.Context) error {
			if inUse := s.DB().Stats().InUse; inUse != 0 {
				t.Errorf("database/sql has %d connections in use, want none", inUse)
			}
			if _, ok := nativesql.TxIn(ctx); !ok {
				t.Error("Native found no transaction")
			}
			return nil
		})
		if err != nil || res.Complete.WroteNothing {
			t.Errorf("got %+v and %v, want a function that used its transaction", res.Complete, err)
		}
	})
}

func TestFailedFunctionRunsAgainOnlyIfItsNativeTransactionSawAConflict(t *testing.T) {
	t.Parallel()
	runStagedCases(t, map[string]bool{"a conflict": true, "no conflict": false}, func(t *testing.T, conflicted bool) {
		t.Helper()
		pool := &stagedNativePool{conflicted: conflicted}
		_, err := pool.newStore(t, pool, staging{"function": stagedFailedFunction}).call(t.Context(), "order", nil)
		if !errors.Is(err, errStagedFunction) || errors.Is(err, driver.ErrConflict) != conflicted {
			t.Errorf("got %v", err)
		}
	})
}

// Only database/sql can roll back while another goroutine is using the transaction.
func TestRollbackWaitsForARunningCallOnlyOnANativePool(t *testing.T) {
	t.Parallel()
	runStagedCases(t, map[string]bool{"native": true, "database/sql": false}, func(t *testing.T, native bool) {
		t.Helper()
		replies := staging{"function": stagedFailedFunction}
		s := newStagedStore(t, PostgreSQL, replies)
		var want time.Duration
		if native {
			pool := new(stagedNativePool)
			s = pool.newStore(t, pool, replies)
			want = time.Second
		}

		began := time.Now()
		_, err := s.call(t.Context(), "order", func(ctx context.Context) error { return leaveCallRunning(ctx, time.Second) })
		if waited := time.Since(began); !errors.Is(err, errStagedFunction) || waited != want {
			t.Errorf("got %v after %v, want the function's error after %v", err, waited, want)
		}
	})
}

// leaveCallRunning occupies ctx's transaction for d, like a call in another goroutine.
func leaveCallRunning(ctx context.Context, d time.Duration) error {
	tx := txFromContext(ctx, driver.TransactionKey{})
	err := tx.lock(ctx)
	if err == nil {
		time.AfterFunc(d, tx.unlock)
	}
	return err
}

func TestStoresShareTransactionsOnlyIfTheirNativePoolsAreEqual(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		pool := new(stagedNativePool)
		s := pool.newStore(t, pool, nil)
		sibling := newStagedStore(t, PostgreSQL, nil, withNativePool(pool))
		stranger := newStagedStore(t, PostgreSQL, nil, withNativePool(new(stagedNativePool)))
		stranger.db.pool.handle = s.DB()

		tx := txFromContext(s.joinTx(t.Context(), stagedNativeTx{}), driver.TransactionKey{})
		if !tx.JoinedBy(sibling.Store) || tx.JoinedBy(stranger.Store) {
			t.Errorf("the same pool joins: %t, and another pool joins: %t", tx.JoinedBy(sibling.Store), tx.JoinedBy(stranger.Store))
		}
	})
}

func withNativePool(pool nativesql.Pool) Option {
	return optionFunc(func(c *config) error {
		c.nativePool = pool
		return nil
	})
}
