package idemsql

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/testenv"
)

const deadlockWarning = "no ExactlyOnce function has finished"

func TestDeadlockIsSuspectedOnlyIfFunctionsHoldMostOfAFullPoolAndNoneEnds(t *testing.T) {
	t.Parallel()
	type load struct {
		kind                            Dialect
		inUse, started, ended, warnings int
	}
	runStagedCases(t, map[string]load{
		"a deadlock":            {kind: PostgreSQL, inUse: 2, started: 2, warnings: 1},
		"a free connection":     {kind: PostgreSQL, inUse: 1, started: 2},
		"other users fill it":   {kind: PostgreSQL, inUse: 2, started: 1},
		"a function just ended": {kind: PostgreSQL, inUse: 2, started: 3, ended: 1},
		"SQLite":                {kind: SQLite, inUse: 2, started: 2},
	}, func(t *testing.T, c load) {
		t.Helper()
		s := newStagedStore(t, c.kind, nil)
		s.DB().SetMaxOpenConns(2)
		for range c.inUse {
			s.begin()
		}
		for range c.started {
			s.transactor.deadlockWarner.functionStarted(&s.db)
		}
		for range c.ended {
			s.transactor.deadlockWarner.functionEnded()
		}
		time.Sleep(wait.ReplyTimeout + time.Second)
		s.logged.WantLines(t, c.warnings, deadlockWarning)
	})
}

func TestDeadlockWarningRepeatsOnceAMinuteUntilTheFunctionsEnd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, PostgreSQL, nil)
		warner := &s.transactor.deadlockWarner
		_, err := s.call(t.Context(), "order", func(context.Context) error {
			time.Sleep(wait.ReplyTimeout + time.Second)
			warner.functionStarted(&s.db) // this must not start a second series of checks
			defer warner.functionEnded()
			time.Sleep(wait.Longest / 2)
			s.logged.WantLines(t, 1, deadlockWarning)
			time.Sleep(wait.Longest / 2)
			s.logged.WantLines(t, 2, deadlockWarning)
			return nil
		})
		testenv.Must(t, err)

		s.begin() // the pool is full again, but not because of a function
		time.Sleep(3 * wait.Longest)
		s.logged.WantLines(t, 2, deadlockWarning)
		if warner.checkScheduled.Load() {
			t.Error("a timer keeps the idle store alive")
		}

		warner.functionStarted(&s.db)
		defer warner.functionEnded()
		time.Sleep(wait.Longest / 2)
		s.logged.WantLines(t, 3, deadlockWarning)
	})
}
