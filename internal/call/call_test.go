package call_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"reflect"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

// How many objects a call with the memory store may allocate.
const (
	maxFirstAllocs  = 8
	maxReplayAllocs = 4 // from the store or from the local cache
)

func TestCallsAllocateFewObjects(t *testing.T) { //nolint:paralleltest // it counts what the process allocates
	op := memoryOperation(t, idem.AtLeastOnce)
	want := receipt{Amount: 500, ID: "ch_1"}
	charge := func(context.Context) (receipt, error) { return want, nil }
	const runs = 1000
	keys := make([]string, runs+1)
	for i := range keys {
		keys[i] = "pay-" + strconv.Itoa(i)
	}
	forToken := testing.AllocsPerRun(runs, func() { // 1 with the race detector, and otherwise 0
		var token driver.Token
		_, _ = rand.Read(token[:])
	})
	n := 0
	count := func() float64 {
		return testing.AllocsPerRun(runs, func() {
			key := keys[n%len(keys)]
			n++
			if got, err := idem.Execute(t.Context(), key, charge, idem.On(op)); err != nil || got != want {
				t.Fatal(got, err)
			}
		})
	}
	cached := memoryOperation(t, idem.AtLeastOnce, idem.WithLocalCache(10))
	if local := testing.AllocsPerRun(runs, func() {
		if got, err := idem.Execute(t.Context(), "pay-42", charge, idem.On(cached)); err != nil || got != want {
			t.Fatal(got, err)
		}
	}); local > maxReplayAllocs {
		t.Errorf("a replay from the local cache allocates %v objects, at most %d are allowed", local, maxReplayAllocs)
	}
	if first := count() - forToken; first > maxFirstAllocs {
		t.Errorf("a first call allocates %v objects, at most %d are allowed", first, maxFirstAllocs)
	}
	if replay := count() - forToken; replay > maxReplayAllocs {
		t.Errorf("a replay allocates %v objects, at most %d are allowed", replay, maxReplayAllocs)
	}
}

func TestRerunWindowAddsAtMostTwoAllocations(t *testing.T) { //nolint:paralleltest // it counts what the process allocates
	count := func(opts ...idem.OperationOption) float64 {
		op := memoryOperation(t, idem.AtLeastOnce, opts...)
		return testing.AllocsPerRun(1000, func() {
			testenv.Must(t, idem.Do(t.Context(), "pay-42", func(context.Context) error { return nil }, idem.On(op)))
		})
	}
	if without, with := count(), count(idem.WithRerunWindow(time.Hour)); with > without+2 {
		t.Errorf("a replay allocates %v objects with a window, and %v without", with, without)
	}
}

func TestDuplicateGetsTheStoredResult(t *testing.T) {
	t.Parallel()
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce} {
		op, pay := memoryOperation(t, g), new(charge)
		first, err := idem.ExecuteResult(t.Context(), "pay-42", pay.Run, idem.On(op))
		if err != nil || first.Replayed || !first.Recorded || first.Attempt != 1 || first.Fence == 0 {
			t.Fatalf("%v: first call: %+v, %v", g, first, err)
		}
		again, err := idem.ExecuteResult(t.Context(), "pay-42", pay.Run, idem.On(op))
		if err != nil || !again.Replayed || again.Value != first.Value || again.Fence != first.Fence ||
			!again.CompletedAt.Equal(first.CompletedAt) {
			t.Fatalf("%v: duplicate: %+v, %v; want the outcome of %+v", g, again, err, first)
		}
		if n := pay.Runs.Load(); n != 1 {
			t.Fatalf("%v: the function ran %d times", g, n)
		}
	}
}

func TestDuplicateGetsTheStoredFailure(t *testing.T) {
	t.Parallel()
	declined := idem.Permanent(errDeclined)
	op, pay := memoryOperation(t, idem.AtLeastOnce), &charge{Err: declined}
	got, err := idem.Execute(t.Context(), "pay-42", pay.Run, idem.On(op))
	if err != declined || got.Amount != 1 { //nolint:errorlint // unchanged
		t.Fatalf("first call: %v, %v; want the function's own value and error", got, err)
	}
	_, err = idem.Execute(t.Context(), "pay-42", pay.Run, idem.On(op))
	var replayed *idem.ReplayedError
	if !errors.As(err, &replayed) || replayed.Message != "declined" || replayed.At.IsZero() {
		t.Fatalf("duplicate: %v; want the stored failure", err)
	}
	if pay.Runs.Load() != 1 {
		t.Fatal("the function ran again after a stored failure")
	}
}

func TestZeroValuesAreStoredLikeOtherResults(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce)
	replays(t, op, "int", 0)
	replays(t, op, "string", "")
	replays(t, op, "bool", false)
	replays(t, op, "struct", struct{}{})
	replays(t, op, "pointer", (*receipt)(nil))
	replays(t, op, "nil slice", []int(nil))
	replays(t, op, "empty slice", []int{})
	replays(t, op, "nil bytes", []byte(nil))
	replays(t, op, "empty bytes", []byte{})
	replays(t, op, "nil map", map[string]int(nil))
	replays(t, op, "empty map", map[string]int{})
	testenv.Must(t, idem.Do(t.Context(), "do", func(context.Context) error { return nil }, idem.On(op)))
	if err := idem.Do(t.Context(), "do", func(context.Context) error { return errDeclined }, idem.On(op)); err != nil {
		t.Fatal("Do ran again:", err)
	}
}

func replays[T any](t *testing.T, op *idem.Operation, key string, want T) {
	t.Helper()
	for _, label := range []string{"first", "replay"} {
		got, err := idem.Execute(t.Context(), key, func(context.Context) (T, error) { return want, nil }, idem.On(op))
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s, %s: got %#v, %v; want %#v", key, label, got, err, want)
		}
	}
}

func TestPanicAndGoexitEndTheClaimAndContinue(t *testing.T) {
	t.Parallel()
	ends := map[string]func(){"panic": func() { panic("bug") }, "goexit": runtime.Goexit}
	for name, end := range ends {
		for g, want := range map[idem.Guarantee]driver.State{
			idem.AtLeastOnce: driver.StateReleased, idem.AtMostOnce: driver.StateUncertain,
		} {
			store := spy.New(t)
			op := operationOn(t, store, g)
			returned, recovered := false, any(nil)
			var wg sync.WaitGroup
			wg.Go(func() {
				defer func() { recovered = recover() }()
				_ = idem.Do(t.Context(), "pay-42", func(context.Context) error { end(); return nil }, idem.On(op))
				returned = true
			})
			wg.Wait()
			if returned || (name == "panic") != (recovered == "bug") {
				t.Fatalf("%s, %v: Do returned: %v, recovered: %v; the panic or exit must continue", name, g, returned, recovered)
			}
			if n := store.Completions.Load() + store.Releases.Load(); n != 1 {
				t.Fatalf("%s, %v: the claim was ended %d times, want 1", name, g, n)
			}
			rec, _, err := op.Inspect(t.Context(), "pay-42")
			if err != nil || rec.State != want {
				t.Fatalf("%s, %v: the record is %v, %v; want %v", name, g, rec.State, err, want)
			}
		}
	}
}

func TestOutcomeIsStoredAlthoughTheCallIsCancelled(t *testing.T) {
	t.Parallel()
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce} {
		synctest.Test(t, func(t *testing.T) {
			op, pay := operationOn(t, spy.New(t), g), new(charge)
			ctx, cancel := context.WithCancel(t.Context())
			res, err := idem.ExecuteResult(ctx, "pay-42", func(ctx context.Context) (receipt, error) {
				cancel()
				if <-ctx.Done(); !errors.Is(context.Cause(ctx), context.Canceled) {
					t.Error("the context of the function ended with the cause", context.Cause(ctx))
				}
				return pay.Run(ctx)
			}, idem.On(op))
			if err != nil || !res.Recorded {
				t.Fatalf("%v: %+v, %v", g, res, err)
			}
			if again, err := idem.Execute(t.Context(), "pay-42", pay.Run, idem.On(op)); err != nil || again != res.Value {
				t.Fatalf("%v: duplicate: %v, %v", g, again, err)
			}
		})
	}
}

func TestKeyIsReleasedIfTheFunctionWasNotCalled(t *testing.T) {
	t.Parallel()
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce} {
		store, pay := spy.New(t), new(charge)
		op := operationOn(t, store, g)
		ctx, cancel := context.WithCancel(t.Context())
		store.ClaimHooks = append(store.ClaimHooks, func(_ context.Context, do func() error) error {
			cancel()
			return do()
		})
		_, err := idem.Execute(ctx, "pay-42", pay.Run, idem.On(op))
		if e := idemError(t, err, idem.ErrStore); !errors.Is(e, context.Canceled) || pay.Runs.Load() != 0 {
			t.Fatalf("%v: %v, %d runs", g, err, pay.Runs.Load())
		}
		if err := op.Drain(t.Context()); err != nil { // on a slow machine, the key is released in the background
			t.Fatal(err)
		}
		if _, err := idem.Execute(t.Context(), "pay-42", pay.Run, idem.On(op)); err != nil {
			t.Fatalf("%v: the key is stuck: %v", g, err)
		}
	}
}

func TestFunctionRunsOnceAlthoughTheReplyToTheClaimIsLost(t *testing.T) {
	t.Parallel()
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce} {
		store, pay := spy.New(t), new(charge)
		op := operationOn(t, store, g)
		store.ClaimHooks = append(store.ClaimHooks, spy.Loses)
		res, err := idem.ExecuteResult(t.Context(), "pay-42", pay.Run, idem.On(op))
		if err != nil || res.Attempt != 1 || pay.Runs.Load() != 1 {
			t.Fatalf("%v: %+v, %v, %d runs", g, res, err, pay.Runs.Load())
		}
	}
}

func TestKeyIsReleasedIfNoReplyToTheClaimArrives(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce} {
			for last, hooks := range map[error][]spy.Hook{spy.ErrCut: {spy.Loses, spy.Loses, spy.Loses}, driver.ErrBusy: {spy.Loses, busyNow}} {
				store, pay := spy.New(t), new(charge)
				op := operationOn(t, store, g)
				store.ClaimHooks = hooks
				_, err := idem.Execute(t.Context(), "pay-42", pay.Run, idem.On(op))
				if wantError(t, err, idem.ErrStore); !errors.Is(err, last) || pay.Runs.Load() != 0 {
					t.Fatalf("%v: %v, %d runs", g, err, pay.Runs.Load())
				}
				if _, err := idem.Execute(t.Context(), "pay-42", pay.Run, idem.On(op)); err != nil {
					t.Fatalf("%v, %v: the key is stuck: %v", g, last, err)
				}
			}
		}
	})
}

func TestFunctionRunsAlthoughTheObserverPanics(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, pay := spy.New(t), new(charge)
		op := operationOn(t, store, idem.AtLeastOnce, idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) {
			if n.Kind == idem.NoticeTakeover {
				panic("observer")
			}
		}}))
		dead := driver.ClaimParams{
			Key: driver.Key{Scope: "payments", ID: "pay-42"}, Token: driver.Token{1}, Lease: time.Second,
			OnLapse: driver.TakeOver, Guarantee: driver.AtLeastOnce, Format: 1,
		}
		if _, err := store.Claim(t.Context(), dead); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		if got, err := idem.Execute(t.Context(), "pay-42", pay.Run, idem.On(op)); err != nil || got.Amount != 1 {
			t.Fatal(got, err)
		}
	})
}

// busyNow returns an error that says that the request had no effect.
func busyNow(context.Context, func() error) error { return driver.ErrBusy }

func TestCallWithTheKeyOfItsOwnRunIsRefused(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce, idem.WithWait(time.Hour))
	err := idem.Do(t.Context(), "pay-42", func(ctx context.Context) error {
		return idem.Do(ctx, "pay-42", func(context.Context) error { return nil }, idem.On(op))
	}, idem.On(op))
	wantError(t, err, idem.ErrConfig)

	// A nested call may use another key. After the run has ended, a call with its context may also
	// use the same key.
	var leaked context.Context
	err = idem.Do(t.Context(), "pay-43", func(ctx context.Context) error {
		leaked = ctx //nolint:fatcontext // the test uses the context after the run
		return idem.Do(ctx, "pay-44", func(context.Context) error { return nil }, idem.On(op))
	}, idem.On(op))
	testenv.Must(t, err)
	testenv.Must(t, idem.Do(context.WithoutCancel(leaked), "pay-43", func(context.Context) error { return nil }, idem.On(op)))
}

func TestCallsLeaveNoGoroutine(t *testing.T) { // TestMain also checks this, with goleak
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { // fails if a goroutine is left
		op := operationOn(t, spy.New(t), idem.AtLeastOnce, idem.WithLeaseTTL(30*time.Millisecond))
		for i := range 1000 {
			key := string(rune('a' + i%26))
			func() {
				defer func() { _ = recover() }()
				_ = idem.Do(t.Context(), key, func(context.Context) error {
					time.Sleep(time.Duration(i%50) * time.Millisecond)
					switch i % 4 {
					case 0:
						return context.DeadlineExceeded
					case 1:
						panic("bug")
					}
					return nil
				}, idem.On(op), idem.WithRetention(time.Millisecond))
			}()
		}
	})
}

func TestObserverSeesEachCallOnce(t *testing.T) {
	t.Parallel()
	type key struct{}
	var begun, ended int
	var last idem.Info
	op := memoryOperation(t, idem.AtLeastOnce, idem.WithObserver(idem.Observer{
		Begin: func(ctx context.Context, _ idem.Info) context.Context {
			begun++
			return context.WithValue(ctx, key{}, "span")
		},
		End: func(_ context.Context, info idem.Info, _ error, _ time.Duration) { ended++; last = info },
	}))
	for range 2 {
		_ = idem.Do(t.Context(), "pay-42", func(ctx context.Context) error {
			if ctx.Value(key{}) != "span" {
				t.Error("the function did not get the context of the observer")
			}
			return nil
		}, idem.On(op))
	}
	if begun != 2 || ended != 2 || !last.Replayed {
		t.Fatalf("begun %d, ended %d, last %+v", begun, ended, last)
	}
}

func TestOutcomeIsStoredWhenTheStoreAnswersAgain(t *testing.T) {
	t.Parallel()
	for name, failing := range map[string]spy.Hook{"not taken": spy.Fails, "reply lost": spy.Loses} {
		synctest.Test(t, func(t *testing.T) {
			store, pay := spy.New(t), new(charge)
			down := 3
			store.Set(&store.CompleteHook, func(ctx context.Context, do func() error) error {
				if down--; down >= 0 {
					return failing(ctx, do)
				}
				return do()
			})
			op := operationOn(t, store, idem.AtLeastOnce)
			res, err := idem.ExecuteResult(t.Context(), "pay-42", pay.Run, idem.On(op))
			if err != nil || !res.Recorded || res.CompletedAt.IsZero() {
				t.Fatalf("%s: %+v, %v", name, res, err)
			}
			if again, err := idem.Execute(t.Context(), "pay-42", pay.Run, idem.On(op)); err != nil || again != res.Value {
				t.Fatalf("%s: duplicate: %v, %v", name, again, err)
			}
		})
	}
}

func TestCallerGetsTheResultAlthoughItCannotBeStored(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, pay := spy.New(t), new(charge)
		store.Set(&store.CompleteHook, spy.Fails)
		var log bytes.Buffer
		var notices []idem.NoticeKind
		op := operationOn(t, store, idem.AtLeastOnce, idem.WithLeaseTTL(10*time.Second),
			idem.WithLogger(slog.New(slog.NewTextHandler(&log, nil))),
			idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) { notices = append(notices, n.Kind) }}))
		start := time.Now()
		res, err := idem.ExecuteResult(t.Context(), "pay-42", pay.Run, idem.On(op))
		if err != nil || res.Recorded || res.Value.Amount != 1 {
			t.Fatalf("%+v, %v", res, err)
		}
		if took := time.Since(start); took > 10*time.Second {
			t.Fatal("the caller waited for longer than its lease:", took)
		}
		if notices[len(notices)-1] != idem.NoticeNotRecorded || !strings.Contains(log.String(), "outcome not recorded") {
			t.Fatalf("the notices are %v, the log is %s; both must report the outcome that is not stored", notices, log.String())
		}
	})
}

func TestOwnerThatHasLostItsLeaseCannotOverwriteTheNewOutcome(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, pay := spy.New(t), new(charge)
		store.Set(&store.RenewHook, spy.Fails)
		op := operationOn(t, store, idem.AtLeastOnce, idem.WithLeaseTTL(time.Second))
		other := operationOn(t, store, idem.AtLeastOnce)
		res, err := idem.ExecuteResult(t.Context(), "pay-42", func(ctx context.Context) (receipt, error) {
			time.Sleep(2 * time.Second) // the function ignores its context
			if _, err := idem.Execute(context.Background(), "pay-42", pay.Run, idem.On(other)); err != nil {
				t.Error(err)
			}
			return receipt{Amount: 99}, nil
		}, idem.On(op))
		if err != nil || res.Recorded || res.Value.Amount != 99 {
			t.Fatalf("%+v, %v", res, err)
		}
		if got, err := idem.Execute(t.Context(), "pay-42", pay.Run, idem.On(op)); err != nil || got.Amount != 1 {
			t.Fatal("the outcome of the new owner was overwritten:", got, err)
		}
	})
}

func TestTombstoneFollowsAfterTheRetention(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op, pay := memoryOperation(t, idem.AtLeastOnce, idem.WithTombstone(time.Hour)), new(charge)
		call := func(opts ...idem.ExecuteOption) error {
			_, err := idem.Execute(t.Context(), "pay-42", pay.Run, append(opts, idem.On(op), idem.WithRetention(time.Minute))...)
			return err
		}
		testenv.Must(t, call())
		time.Sleep(time.Minute + time.Millisecond)
		wantError(t, call(), idem.ErrKeyExpired)
		time.Sleep(time.Hour)
		if err := call(); err != nil || pay.Runs.Load() != 2 {
			t.Fatal("the function did not run after the end of the tombstone:", err, pay.Runs.Load())
		}
	})
}

func TestFailOpenDoesNotStoreTheOutcome(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, pay := spy.New(t), new(charge)
		op := operationOn(t, store, idem.AtLeastOnce, idem.WithFailOpen())
		store.ClaimHooks = append(store.ClaimHooks, spy.Fails, spy.Fails, spy.Fails)
		for i, recorded := range []bool{false, true, true} {
			res, err := idem.ExecuteResult(t.Context(), "pay-42", pay.Run, idem.On(op))
			if err != nil || res.Recorded != recorded {
				t.Fatalf("call %d: %+v, %v", i, res, err)
			}
		}
		if pay.Runs.Load() != 2 {
			t.Fatal(pay.Runs.Load(), "runs")
		}
	})
}

func TestNilPointerErrorIsAFailure(t *testing.T) {
	t.Parallel()
	allPermanent := func(error) idem.FailureKind { return idem.KindDomain }
	for _, opts := range [][]idem.OperationOption{nil, {idem.Replayable[*pointerError]("pointer")}} {
		for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce} {
			op := memoryOperation(t, g, append(opts, idem.WithClassifier(allPermanent))...)
			var none *pointerError
			fail := func(context.Context) error { return none }
			if err := idem.Do(t.Context(), "pay-42", fail, idem.On(op)); err != error(none) { //nolint:errorlint // unchanged
				t.Fatalf("%v: %T", g, err)
			}
			var replayed *idem.ReplayedError
			if err := idem.Do(t.Context(), "pay-42", fail, idem.On(op)); !errors.As(err, &replayed) || replayed.Error() == "" {
				t.Fatalf("%v: %T", g, err)
			}
		}
	}
}

// pointerError is an error whose Error method panics if the pointer is nil. A function may return
// such a nil pointer by mistake.
type pointerError struct{ Text string }

func (e *pointerError) Error() string { return e.Text }
