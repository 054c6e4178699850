package tests_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func numbers(n int) (ins []int) {
	for i := range n {
		ins = append(ins, i)
	}
	return ins
}

func intKey(i int) (string, error) { return strconv.Itoa(i), nil }

type batchFunc = func(context.Context, []int) ([]int, []error)

func wrapBatch(t *testing.T, d driver.Driver, g idem.Guarantee, fn func(context.Context, int) (int, error), opts ...idem.WrapOption) batchFunc {
	t.Helper()
	op := stores.Operation(t, "orders", d, g)
	run, err := idem.WrapBatch(op, "charge", intKey, fn, opts...)
	testenv.Must(t, err)
	return run
}

func TestInputsOfABatchAreHandledConcurrently(t *testing.T) {
	t.Parallel()
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce} {
		synctest.Test(t, func(t *testing.T) {
			var runs atomic.Int64
			run := wrapBatch(t, spy.New(t), g, func(ctx context.Context, i int) (int, error) {
				runs.Add(1)
				if a, ok := idem.FromContext(ctx); !ok || a.Key() != strconv.Itoa(i) {
					t.Error("FromContext does not return the run of the key")
				}
				time.Sleep(time.Second)
				return 2 * i, nil
			})
			for _, want := range []time.Duration{4 * time.Second, 0} { // 32 inputs at a time; the second batch gets the stored outcomes
				began := time.Now()
				outs, errs := run(t.Context(), numbers(100))
				if took := time.Since(began); took != want {
					t.Errorf("%v: 100 inputs took %v, want %v", g, took, want)
				}
				for i := range 100 {
					if outs[i] != 2*i || errs[i] != nil {
						t.Fatal(i, outs[i], errs[i])
					}
				}
			}
			if n := runs.Load(); n != 100 {
				t.Errorf("%v: %d runs, want 100", g, n)
			}
		})
	}
}

func TestExactlyOnceInputsOfABatchAreHandledInOrder(t *testing.T) {
	t.Parallel()
	var order []int
	run := wrapBatch(t, newLedger(t), idem.ExactlyOnce, func(_ context.Context, i int) (int, error) { order = append(order, i); return i, nil })
	if outs, errs := run(t.Context(), []int{3, 1, 2, 1, 0}); errors.Join(errs...) != nil || !slices.Equal(order, []int{3, 1, 2, 0}) || outs[3] != 1 {
		t.Error(errs, order, outs)
	}
}

func TestDuplicateInABatchReceivesTheOutcomeOfASlowInput(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		run := wrapBatch(t, spy.New(t), idem.AtLeastOnce, func(_ context.Context, i int) (int, error) {
			time.Sleep(time.Second)
			return i, nil
		})
		ins := []int{1, 2, 1}
		if outs, errs := run(t.Context(), ins); errors.Join(errs...) != nil || !slices.Equal(outs, ins) {
			t.Errorf("got %v, %v; want %v", outs, errs, ins)
		}
	})
}

func TestEmptyBatchReturnsNothing(t *testing.T) {
	t.Parallel()
	run := wrapBatch(t, spy.New(t), idem.AtLeastOnce, func(_ context.Context, i int) (int, error) { return i, nil })
	if outs, errs := run(t.Context(), nil); len(outs) != 0 || len(errs) != 0 {
		t.Error(outs, errs)
	}
}

func TestEachInputOfABatchHasItsOwnOutcome(t *testing.T) {
	t.Parallel()
	op := stores.Operation(t, "orders", spy.New(t), idem.AtLeastOnce)
	type order struct {
		ID    string
		Cents int
	}
	key := idem.KeyOf(func(o order) string { return o.ID })
	var runs atomic.Int64
	run, err := idem.WrapBatch(op, "charge", key, func(_ context.Context, o order) (int, error) {
		runs.Add(1)
		if o.Cents == 13 {
			return 0, idem.Permanent(errTest)
		}
		return o.Cents, nil
	}, idem.WithInputFingerprint("Cents"), idem.WithFailurePolicy(idem.PolicyRelease))
	testenv.Must(t, err)
	ins := []order{{"a", 1}, {"b", 13}, {"", 3}, {"a", 1}, {"a", 9}}
	for i := range 20 {
		ins = append(ins, order{fmt.Sprint("more ", i), 100 + i})
	}
	for try := range 2 {
		runs.Store(0)
		outs, errs := run(t.Context(), ins)
		want := []error{nil, errTest, idem.ErrInvalidKey, nil, idem.ErrMismatch}
		for i, w := range want {
			if !errors.Is(errs[i], w) || (errs[i] == nil) != (w == nil) {
				t.Errorf("try %d, input %d: %v, want %v", try, i, errs[i], w)
			}
		}
		if outs[0] != 1 || outs[3] != 1 || errors.Join(errs[5:]...) != nil || outs[14] != 109 {
			t.Error(outs, errs)
		}
		if n := runs.Load(); n != int64(22-21*try) {
			t.Errorf("try %d: %d runs", try, n)
		}
	}
}

var errTest = errors.New("test")

func TestInputThatWaitsDoesNotBlockTheRestOfTheBatch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := stores.Operation(t, "orders", spy.New(t), idem.AtLeastOnce, idem.WithWait(time.Hour))
		leave := make(chan struct{})
		held := make(chan error, 1)
		go func() {
			held <- idem.Do(context.Background(), "5", func(context.Context) error { <-leave; return nil }, idem.On(op), idem.WithScope("charge"))
		}()
		synctest.Wait()
		var ran atomic.Int64
		run, err := idem.WrapBatch(op, "charge", intKey, func(context.Context, int) (struct{}, error) {
			if ran.Add(1) == 19 {
				close(leave) // until then, the input 5 waits for the other call
			}
			return struct{}{}, nil
		})
		testenv.Must(t, err)
		began := time.Now()
		_, errs := run(t.Context(), numbers(20))
		if err := errors.Join(append(errs, <-held)...); err != nil || ran.Load() != 19 || time.Since(began) > time.Second {
			t.Error(err, ran.Load(), time.Since(began))
		}
	})
}

func TestSlowInputDoesNotDelayTheOutcomesOfOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := stores.Operation(t, "orders", spy.New(t), idem.AtLeastOnce)
		run, err := idem.WrapBatch(op, "charge", intKey, func(_ context.Context, i int) (int, error) {
			if i == 5 {
				time.Sleep(time.Minute) // longer than the lease
			}
			return i, nil
		})
		testenv.Must(t, err)
		done := make(chan []error)
		go func() { _, errs := run(context.Background(), numbers(20)); done <- errs }()
		time.Sleep(time.Second)
		for i := range 20 {
			rec, ok, err := op.Inspect(t.Context(), strconv.Itoa(i), idem.WithScope("charge"))
			if want := map[bool]driver.State{true: driver.StateClaimed, false: driver.StateCompleted}[i == 5]; err != nil || !ok || rec.State != want {
				t.Error(i, rec.State, ok, err)
			}
		}
		if err := errors.Join(<-done...); err != nil {
			t.Error(err)
		}
	})
}

func TestPanicInABatchContinuesAfterTheOtherInputs(t *testing.T) {
	t.Parallel()
	d := spy.New(t)
	var ends atomic.Int64
	breaks := true
	run := wrapBatch(t, d, idem.AtLeastOnce, func(_ context.Context, i int) (int, error) {
		defer ends.Add(1)
		if i == 5 && breaks {
			panic("bug")
		}
		return i, nil
	})
	func() {
		defer func() {
			if p := recover(); p != "bug" || ends.Load() != 20 {
				t.Error(p, ends.Load())
			}
		}()
		run(t.Context(), numbers(20))
	}()
	breaks = false
	if _, errs := run(t.Context(), numbers(20)); errors.Join(errs...) != nil || ends.Load() != 21 {
		t.Error(errs, ends.Load())
	}
}

func TestGoexitInABatchEndsTheCaller(t *testing.T) {
	t.Parallel()
	run := wrapBatch(t, spy.New(t), idem.AtLeastOnce, func(_ context.Context, i int) (int, error) {
		if i == 5 {
			runtime.Goexit()
		}
		return i, nil
	})
	over := make(chan bool)
	go func() {
		returned := false
		defer func() { over <- returned }()
		run(context.Background(), numbers(20))
		returned = true
	}()
	if <-over {
		t.Error("the goroutine of the caller continues")
	}
}

func TestBatchDoesNotRunIfItsContextHasEnded(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	run := wrapBatch(t, spy.New(t), idem.AtLeastOnce, func(context.Context, int) (int, error) { t.Error("the function ran"); return 0, nil })
	_, errs := run(ctx, numbers(20))
	for _, err := range errs {
		if !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	}
}

func TestWrongBatchIsRefused(t *testing.T) {
	t.Parallel()
	op := stores.Operation(t, "orders", spy.New(t), idem.AtLeastOnce)
	fn := func(_ context.Context, i int) (int, error) { return i, nil }
	for says, err := range map[string]error{
		"the operation is nil":             onlyErr(idem.WrapBatch(nil, "charge", intKey, fn)),
		"the name is blank":                onlyErr(idem.WrapBatch(op, "", intKey, fn)),
		"the key function must not be nil": onlyErr(idem.WrapBatch(op, "charge", nil, fn)),
		"the function must not be nil":     onlyErr(idem.WrapBatch[int, int](op, "charge", intKey, nil)),
		"did you mean":                     onlyErr(idem.WrapBatch(op, "charge", intKey, fn, idem.WithWait(5))),
	} {
		if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), says) {
			t.Errorf("%v does not say %q", err, says)
		}
	}
}

func onlyErr[T any](_ T, err error) error { return err }
