package tests_test

import (
	"context"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

const (
	longWaitWarning = "requests are waiting a long time"

	justUnderLongWait = 4900 * time.Millisecond
	justOverLongWait  = 5200 * time.Millisecond
)

// narrowStore has a single connection. It runs on a simulated clock, which stands still while the
// database is working.
type narrowStore struct {
	*testStore

	log testenv.Log
}

func onNarrowStores(t *testing.T, test func(*testing.T, *narrowStore)) {
	t.Helper()
	for _, name := range []string{"sqlite", "postgres", "postgres/pgx", "mysql"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if name != "sqlite" {
				testenv.Backend(t, servers[name].backend) // skip before entering the bubble
			}
			synctest.Test(t, func(t *testing.T) {
				s := new(narrowStore)
				if name == "sqlite" {
					s.testStore = setup(t)
				} else {
					s.testStore = servers[name].open(t, idemsql.WithSweep(0))
				}
				s.db.SetMaxOpenConns(1)
				test(t, s)
				time.Sleep(time.Minute) // lets the watchdog and any background requests finish
			})
		})
	}
}

func (s *narrowStore) operation(g idem.Guarantee) *idem.Operation {
	return stores.Operation(s.t, "payments", s.Store, g, idem.WithLogger(s.log.Logger()))
}

// blockages are the ways to keep the only connection busy until unblock is called.
var blockages = map[string]func(*testing.T, *testStore) (unblock func()){
	"another call's transaction": func(t *testing.T, s *testStore) func() {
		t.Helper()
		end := make(chan struct{})
		var call sync.WaitGroup
		call.Go(func() {
			if _, err := s.transact(t.Context(), claimOf(newID()), func(context.Context) error { <-end; return nil }); err != nil {
				t.Error(err)
			}
		})
		synctest.Wait()
		return func() {
			close(end)
			call.Wait()
		}
	},
	"the application's own query": func(t *testing.T, s *testStore) func() {
		t.Helper()
		conn, err := s.db.Conn(t.Context())
		testenv.Must(t, err)
		return func() { _ = conn.Close() }
	},
}

// startCall makes a call with a new key in the background. finish waits for it, and checks that it
// ran once and succeeded.
func startCall(t *testing.T, op *idem.Operation) (finish func()) {
	t.Helper()
	runs, result := 0, make(chan error, 1)
	go func() {
		result <- idem.Do(t.Context(), newID(), func(ctx context.Context) error {
			runs++
			idemsql.Tx(ctx)
			return nil
		}, idem.On(op))
	}()
	return func() {
		t.Helper()
		if err := <-result; err != nil || runs != 1 {
			t.Errorf("got %d runs and error %v, want 1 run and no error", runs, err)
		}
	}
}

func TestLongWaitIsReportedBeforeItEnds(t *testing.T) {
	t.Parallel()
	for name, block := range blockages {
		for _, guarantee := range []idem.Guarantee{idem.AtLeastOnce, idem.ExactlyOnce} {
			t.Run(name+"/"+guarantee.String(), func(t *testing.T) {
				t.Parallel()
				onNarrowStores(t, func(t *testing.T, s *narrowStore) {
					t.Helper()
					op := s.operation(guarantee)
					unblock := block(t, s.testStore)
					finish := startCall(t, op)

					time.Sleep(justUnderLongWait)
					s.log.WantLines(t, 0, longWaitWarning)
					time.Sleep(justOverLongWait - justUnderLongWait)
					s.log.WantLines(t, 1, "level=WARN", longWaitWarning, "store-failures.md#overload")

					unblock()
					finish()
				})
			})
		}
	}
}

func TestBlockedRenewalIsReportedBeforeItsLeaseIsLost(t *testing.T) {
	t.Parallel()
	for name, block := range blockages {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onNarrowStores(t, func(t *testing.T, s *narrowStore) {
				t.Helper()
				_ = idem.Do(t.Context(), "long", func(ctx context.Context) error {
					defer block(t, s.testStore)()
					<-ctx.Done()
					s.log.WantLines(t, 1, longWaitWarning)
					return ctx.Err()
				}, idem.On(s.operation(idem.AtLeastOnce)))
			})
		})
	}
}

func TestLongWaitsAreReportedOnceAMinute(t *testing.T) {
	t.Parallel()
	onNarrowStores(t, func(t *testing.T, s *narrowStore) {
		t.Helper()
		op := s.operation(idem.AtLeastOnce)
		// The warnings are due after 5, 15, 25 seconds, and so on.
		for _, want := range []int{1, 1, 1, 1, 1, 1, 2, 2} {
			unblock := blockages["another call's transaction"](t, s.testStore)
			finish := startCall(t, op)
			time.Sleep(10 * time.Second)
			unblock()
			finish()
			s.log.WantLines(t, want, longWaitWarning)
		}
	})
}

func TestBusyPoolIsNotReportedIfNoRequestWaitsLong(t *testing.T) {
	t.Parallel()
	for name, block := range blockages {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onNarrowStores(t, func(t *testing.T, s *narrowStore) {
				t.Helper()
				op := s.operation(idem.AtLeastOnce)
				unblock := block(t, s.testStore)
				finish := startCall(t, op)
				time.Sleep(justUnderLongWait)
				unblock()
				finish()

				// These requests overlap, so one is always waiting, but each leaves in time.
				unblock = block(t, s.testStore)
				for i := range 20 {
					go func() {
						ctx, cancel := context.WithTimeout(t.Context(), justUnderLongWait)
						defer cancel()
						_, _ = s.Claim(ctx, claimOf(strconv.Itoa(i)))
					}()
					time.Sleep(time.Second)
				}
				time.Sleep(time.Minute)
				unblock()
				s.log.WantLines(t, 0, longWaitWarning)
			})
		})
	}
}

// faultyHandler calls fault when it receives a warning about a long wait.
type faultyHandler struct {
	slog.Handler

	fault func()
}

func (h faultyHandler) Handle(_ context.Context, r slog.Record) error {
	if strings.Contains(r.Message, longWaitWarning) {
		h.fault()
	}
	return nil
}

func TestFaultyLoggerDelaysNoRequestThatWaitedLong(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(context.Context){
		"hangs":  func(ctx context.Context) { <-ctx.Done() },
		"panics": func(context.Context) { panic("the logger is broken") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onNarrowStores(t, func(t *testing.T, s *narrowStore) {
				t.Helper()
				var warnings atomic.Int64
				logger := slog.New(faultyHandler{Handler: s.log.Logger().Handler(), fault: func() {
					warnings.Add(1)
					fault(t.Context())
				}})
				op := stores.Operation(t, "payments", s.Store, idem.ExactlyOnce, idem.WithLogger(logger))

				unblock := blockages["another call's transaction"](t, s.testStore)
				finish := startCall(t, op)
				time.Sleep(justOverLongWait)
				unblocked := time.Now()
				unblock()
				finish()
				startCall(t, op)() // needs the slot or lock that the first call held

				if delay := time.Since(unblocked); delay > 0 || warnings.Load() != 1 {
					t.Errorf("got %d warnings and a delay of %v, want 1 warning and no delay", warnings.Load(), delay)
				}
			})
		})
	}
}
