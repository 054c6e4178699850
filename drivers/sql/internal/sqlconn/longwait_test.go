package sqlconn

import (
	"database/sql"
	"log/slog"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
)

const longWaitWarning = "waiting a long time"

func waitInLine(pool *Pool, d time.Duration) {
	watch := pool.NewWaitWatch()
	watch.Start()
	time.Sleep(d)
	watch.Stop()
}

func TestLongWaitsInAStoresPoolsAreLoggedOnceAMinute(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := s.newPool(1)
		second := pool.AddSecondPool(s.openDB(1))

		waitInLine(pool, longWait/2)
		settle()
		s.log.WantLines(t, 0, longWaitWarning)

		waitInLine(pool, 2*longWait)
		waitInLine(second, 2*longWait)
		s.log.WantLines(t, 1, longWaitWarning)

		time.Sleep(longWaitWarningInterval)
		waitInLine(second, 2*longWait)
		s.log.WantLines(t, 2, longWaitWarning)
	})
}

func TestWaitCountsOnceEvenIfItIsStartedOrStoppedTwice(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := s.newPool(1)
		watch := pool.NewWaitWatch()
		watch.Start()
		watch.Start()
		watch.Stop()
		settle()
		s.log.WantLines(t, 0, longWaitWarning)

		other := pool.NewWaitWatch()
		other.Start()
		watch.Start()
		if watch.cohort != other.cohort {
			t.Error("waits that began together have separate timers")
		}
		watch.Stop()
		watch.Stop()
		settle()
		s.log.WantLines(t, 1, longWaitWarning)
	})
}

func TestSlowRequestCountsAsAWaitOnlyIfThePoolIsExhausted(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ size, warnings int }{"a full pool": {1, 1}, "a pool with room": {2, 0}} {
		onFakeServer(t, name, func(t *testing.T, s *fakeServer) {
			t.Helper()
			pool := s.newPool(c.size)
			defer s.borrow(pool).Release()

			watch := pool.WatchIfExhausted()
			settle()
			watch.Stop()
			s.log.WantLines(t, c.warnings, longWaitWarning)
		})
	}
}

func TestSlowHandshakeAfterAShortWaitIsNotLoggedAsALongWait(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		config := s.config(1)
		config.DB = sqlx.NewDb(sql.OpenDB(&slowConnector{delay: longWait + time.Second}), "")
		defer config.DB.Close()
		config.DB.SetMaxOpenConns(1)
		pool := NewPool(config)

		slot, err := pool.Reserve(t.Context())
		testenv.Must(t, err)
		time.AfterFunc(time.Second, slot.Release)
		conn, err := pool.Borrow(t.Context())
		testenv.Must(t, err)
		conn.Release()
		s.log.WantLines(t, 0, longWaitWarning)
	})
}

type panickingWriter struct{}

func (panickingWriter) Write([]byte) (int, error) { panic("bug") }

// The warning is logged in a timer's goroutine, where a panic would end the process.
func TestPanicOfTheLoggerDoesNotEscapeFromTheWarningAboutALongWait(t *testing.T) {
	t.Parallel()
	warner := &longWaitWarner{log: new(traits.Log)}
	warner.log.Adopt(slog.New(slog.NewTextHandler(panickingWriter{}, nil)))
	defer func() {
		if got := recover(); got != nil {
			t.Errorf("got the panic %v, want none", got)
		}
	}()
	warner.warn(&warner.lastWarning, overloadHint)
}

func TestLongWaitIsBlamedOnAStallOnlyOnceThePoolStopsLending(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ secondsOfLoans, overloads, stalls int }{
		"a deadlock just after the wait began": {1, 0, 1},
		"an overload":                          {20, 1, 0},
		"an overload that ends in a deadlock":  {10, 1, 1},
	} {
		onFakeServer(t, name, func(t *testing.T, s *fakeServer) {
			t.Helper()
			pool := s.newPool(1)
			second := pool.AddSecondPool(s.openDB(1))
			watch := pool.NewWaitWatch()
			watch.Start()
			for i := range 20 {
				time.Sleep(time.Second)
				s.borrow(second).Release()
				if i < c.secondsOfLoans {
					s.borrow(pool).Release()
				}
			}
			watch.Stop()
			settle()
			s.log.WantLines(t, c.overloads, longWaitWarning, "WithLoadShedding")
			s.log.WantLines(t, c.stalls, longWaitWarning, "WithConcurrentJobs")
		})
	}
}

func TestOverloadIsNotLoggedRightAfterAStall(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := s.newPool(1)
		waitInLine(pool, 2*longWait)

		watch := pool.NewWaitWatch()
		watch.Start()
		for range 10 {
			time.Sleep(time.Second)
			s.borrow(pool).Release()
		}
		watch.Stop()
		s.log.WantLines(t, 1, longWaitWarning, "WithConcurrentJobs")
		s.log.WantLines(t, 0, longWaitWarning, "WithLoadShedding")
	})
}
