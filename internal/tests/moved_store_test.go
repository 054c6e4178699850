package tests_test

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/driverkit/moving"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// signedStore passes for a server that a move can leave its sign in.
type signedStore struct {
	*idemmemory.Store

	reads, polls atomic.Int64
	onRead       func(context.Context) error // runs after the sign was read; may be nil
}

func (s *signedStore) Capabilities() driver.Capabilities {
	c := s.Store.Capabilities()
	c.Ephemeral, c.ObeysContext = false, true
	return c
}

func (s *signedStore) Inspect(ctx context.Context, p driver.InspectParams) (driver.InspectResult, error) {
	res, err := s.Store.Inspect(ctx, p)
	if p.Key != moving.SignKey("pay") {
		return res, err
	}
	if s.reads.Add(1); s.onRead != nil {
		err = s.onRead(ctx)
	}
	return res, err
}

func (s *signedStore) Unfinished(ctx context.Context, p driver.UnfinishedParams) (driver.UnfinishedResult, error) {
	s.polls.Add(1)
	return s.Store.Unfinished(ctx, p)
}

// signedService has a function of each kind on a signedStore.
type signedService struct {
	t       *testing.T
	store   *signedStore
	op      *idem.Operation
	charge  func(context.Context, string) (string, error)
	enqueue func(context.Context, string) error
	runs    atomic.Int64
}

func newSignedService(t *testing.T, opts ...idem.OperationOption) *signedService {
	t.Helper()
	s := &signedService{t: t, store: &signedStore{Store: stores.Memory(t)}}
	var err error
	s.op, err = idem.New("pay", s.store, idem.AtLeastOnce, append(opts, idem.WithLogger(slog.New(slog.DiscardHandler)))...)
	testenv.Must(t, err)
	if len(opts) > 0 {
		return s
	}

	key := func(order string) (string, error) { return order, nil }
	s.charge, err = idem.Wrap(s.op, "charge", key, func(ctx context.Context, _ string) (string, error) { return "paid", s.run(ctx) }, idem.UntilDone())
	testenv.Must(t, err)
	s.enqueue, err = idem.Later(s.op, "mail", key, func(context.Context, string) error { return nil })
	testenv.Must(t, err)
	return s
}

func (s *signedService) run(context.Context) error {
	s.runs.Add(1)
	return nil
}

func (s *signedService) call(key string) error {
	return idem.Do(s.t.Context(), key, s.run, idem.On(s.op))
}

func (s *signedService) sign(sign moving.Sign) {
	s.t.Helper()
	text, _ := json.Marshal(sign)
	now := time.Now()
	testenv.Must(s.t, s.store.Import(s.t.Context(), driver.ImportParams{Entries: []driver.Entry{{
		Key: moving.SignKey("pay"), State: driver.StateCompleted, Guarantee: driver.AtMostOnce, OnLapse: driver.Uncertain, Token: stores.NewToken(),
		Fence: now.UnixMicro(), Generation: now.UnixMicro(), Attempt: 1, Format: 1, Payload: text, ClaimedAt: now, End: now, Retention: driver.RetainForever,
	}}}))
}

func (s *signedService) wantRefused(err error) {
	s.t.Helper()
	if !errors.Is(err, idem.ErrStore) || !errors.Is(err, driver.ErrUnfit) {
		s.t.Errorf("got %v, want ErrStore because of the move", err)
	}
}

func (s *signedService) resumeInBackground() {
	var loop sync.WaitGroup
	loop.Go(func() { _ = s.op.Resume(s.t.Context()) })
	s.t.Cleanup(loop.Wait)
}

func TestOperationWorksOnlyWhileItsAliasIsInItsStore(t *testing.T) {
	t.Parallel()
	uses := map[string]func(context.Context, *signedService) error{
		"Do":         func(_ context.Context, s *signedService) error { return s.call("key") },
		"UntilDone":  func(ctx context.Context, s *signedService) error { return testenv.ErrorOf(s.charge(ctx, "key")) },
		"Later":      func(ctx context.Context, s *signedService) error { return s.enqueue(ctx, "key") },
		"ResumeOnce": func(ctx context.Context, s *signedService) error { return s.op.ResumeOnce(ctx) },
		"Forget":     func(ctx context.Context, s *signedService) error { return s.op.Forget(ctx, "key") },
		"Wake":       func(ctx context.Context, s *signedService) error { return s.op.Wake(ctx, "charge", "key") },
		"Resolve":    func(ctx context.Context, s *signedService) error { return s.op.Resolve(ctx, "key", idem.NotRun()) },
		"ResultOf": func(ctx context.Context, s *signedService) error {
			return testenv.ErrorOf(s.op.ResultOf[string](ctx, "charge", "key"))
		},
		"Inspect": func(ctx context.Context, s *signedService) error {
			_, _, err := s.op.Inspect(ctx, "key")
			return err
		},
	}
	for name, use := range uses {
		for _, place := range []string{moving.Away, moving.Incomplete} {
			t.Run(name+"/"+place, func(t *testing.T) {
				t.Parallel()
				s := newSignedService(t)
				s.sign(moving.Sign{Place: place})
				s.wantRefused(use(t.Context(), s))
				if s.runs.Load()+s.store.polls.Load() > 0 {
					t.Error("a function ran, or Resume looked for keys")
				}
				wantError(t, s.op.Verify(t.Context()), idem.ErrConfig)

				s.sign(moving.Sign{Place: moving.Here})
				if err := use(t.Context(), s); errors.Is(err, idem.ErrStore) {
					t.Errorf("once the alias is here, got %v", err)
				}
			})
		}
	}
}

func TestOnlyTheFirstCallsShareOneReadOfTheSign(t *testing.T) {
	t.Parallel()
	for _, opts := range [][]idem.OperationOption{nil, {idem.WithFailOpen()}} {
		synctest.Test(t, func(t *testing.T) {
			s := newSignedService(t, opts...)
			s.store.onRead = func(context.Context) error { time.Sleep(100 * time.Millisecond); return nil }
			var burst sync.WaitGroup
			for i := range 50 {
				burst.Go(func() { testenv.Must(t, s.call(strconv.Itoa(i))) })
			}
			burst.Wait()
			time.Sleep(time.Hour)
			testenv.Must(t, s.call("after an idle hour"))

			if reads := s.store.reads.Load(); reads != 1 {
				t.Errorf("the sign was read %d times, want once", reads)
			}
		})
	}
}

func TestFirstCallNeedsTheSignUnlessItFailsOpen(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		strict, lenient := newSignedService(t), newSignedService(t, idem.WithFailOpen())
		hang := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
		strict.store.onRead, lenient.store.onRead = hang, hang

		wantError(t, strict.call("key"), idem.ErrStore)
		began := time.Now()
		testenv.Must(t, lenient.call("key"))
		if waited := time.Since(began); strict.runs.Load() != 0 || waited > time.Second {
			t.Errorf("got %d runs without the sign, and a wait of %v with WithFailOpen; want none, and at most 1s", strict.runs.Load(), waited)
		}
	})
}

func TestFirstCallsShareAFailedReadButLaterOnesTryAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSignedService(t)
		s.store.onRead = func(context.Context) error { time.Sleep(time.Second); return driver.ErrBusy }
		var burst sync.WaitGroup
		for i := range 50 {
			burst.Go(func() { wantError(t, s.call(strconv.Itoa(i)), idem.ErrStore) })
		}
		burst.Wait()
		if reads := s.store.reads.Load(); reads != 1 {
			t.Errorf("the sign was read %d times, want once", reads)
		}

		s.store.onRead = nil
		testenv.Must(t, s.call("later"))
	})
}

func TestCallThatFailsOpenStaysRefusedAfterTheOldStoreIsGone(t *testing.T) {
	t.Parallel()
	s := newSignedService(t, idem.WithFailOpen())
	s.sign(moving.Sign{Place: moving.Away})
	s.wantRefused(s.call("key"))

	s.store.onRead = func(context.Context) error { return errors.New("access denied") }
	s.wantRefused(s.call("key"))
}

func TestProcessThatWasLeftRunningStopsOnceAnyReadSeesTheMove(t *testing.T) {
	t.Parallel()
	for name, notice := range map[string]func(*signedService){
		"Forget": func(s *signedService) { s.wantRefused(s.op.Forget(s.t.Context(), "key")) },
		"another operation": func(s *signedService) {
			other, err := idem.New("refund", s.store, idem.AtLeastOnce, idem.WithKeySpace("pay"))
			testenv.Must(s.t, err)
			wantError(s.t, other.Verify(s.t.Context()), idem.ErrConfig)
		},
		"Resume": func(s *signedService) { s.resumeInBackground(); time.Sleep(11 * time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := newSignedService(t)
				testenv.Must(t, s.call("key"))
				s.sign(moving.Sign{Place: moving.Away})

				notice(s)
				s.wantRefused(s.call("new"))
				synctest.Wait()
				before := s.store.polls.Load()
				time.Sleep(time.Hour)
				if polls := s.store.polls.Load() - before; polls > 0 {
					t.Errorf("Resume looked for keys %d more times", polls)
				}
			})
		})
	}
}

func TestSlowReadOfTheSignDoesNotReopenAStore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSignedService(t)
		testenv.Must(t, s.call("key"))
		s.store.onRead = func(context.Context) error {
			s.store.onRead = nil
			s.sign(moving.Sign{Place: moving.Away})
			s.wantRefused(s.op.Forget(t.Context(), "key"))
			return nil
		}
		testenv.Must(t, s.op.Forget(t.Context(), "other"))
		s.wantRefused(s.call("new"))
	})
}

func TestToolsHideTheSignAndChangeNothingInTheOldStore(t *testing.T) {
	t.Parallel()
	s, why := newSignedService(t), admin.Reason{Who: "test", Why: "erasure"}
	testenv.Must(t, s.call("key"))
	s.sign(moving.Sign{Place: moving.Away})
	tools := admin.New(s.store, func(context.Context, admin.Change) {})

	page, err := tools.List(t.Context(), admin.ListParams{})
	if err != nil || len(page.Records) != 1 || page.Scanned != 1 {
		t.Fatalf("got %+v, %v; want only the call", page, err)
	}
	if err := tools.Forget(t.Context(), page.Records[0], why); !errors.Is(err, admin.ErrMoved) {
		t.Errorf("got %v, want ErrMoved", err)
	}

	s.sign(moving.Sign{Place: moving.Incomplete})
	testenv.Must(t, tools.Forget(t.Context(), page.Records[0], why))
}
