package idemmove_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/idemmove"
)

// forgottenProcess returns an operation that was running on the first store before the move.
func (w *world) forgottenProcess() *idem.Operation {
	w.t.Helper()
	op := w.start(0)
	w.must(op.Verify(w.t.Context()))
	w.must(w.move(0))
	time.Sleep(time.Minute)
	return op
}

// pay runs a key's step, which must never repeat, and then returns failure.
func (w *world) pay(op *idem.Operation, key string, failure error) error {
	defer time.Sleep(time.Second)
	return idem.Do(w.t.Context(), key, func(ctx context.Context) error {
		_, err := idem.Step(ctx, "charge", func(context.Context) (string, error) {
			if w.runs[key]++; w.runs[key] > 1 {
				w.t.Errorf("key %s was charged twice", key)
			}
			return "receipt", nil
		})
		return errors.Join(err, failure)
	}, idem.On(op))
}

func TestKeysThatRanOnlyInTheOldStoreAreNeverRepeated(t *testing.T) {
	t.Parallel()
	for name, recoverKeys := range map[string]func(*world) (live int){
		"the same move": func(w *world) int {
			w.wantError(w.move(0), "only there (2) are now in the new store")
			w.must(w.move(0))
			return 1
		},
		"a rollback": func(w *world) int {
			w.must(w.move(1))
			return 0
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inWorld(t, func(w *world) {
				old := w.forgottenProcess()
				w.must(w.pay(old, "late", nil))
				w.wantError(w.pay(old, "half done", errDown), errDown.Error())

				live := recoverKeys(w)
				w.wantOpen(live)
				if err := w.pay(old, "half done", nil); live == 1 && err == nil {
					w.t.Error("the forgotten process continued a call that the new store has")
				}
				w.must(w.pay(w.start(live), "late", nil))
				w.must(w.pay(w.start(live), "half done", nil))
			})
		})
	}
}

func TestKeyThatRanInBothStoresIsReportedUntilSomeoneDecides(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		old := w.forgottenProcess()
		w.must(w.call(1, "twice"))
		time.Sleep(time.Second)
		w.must(idem.Do(w.t.Context(), "twice", func(context.Context) error { return nil }, idem.On(old)))

		for range 2 {
			w.wantError(w.move(0), `took effect twice: "twice"`)
		}
		w.wantError(w.move(1), `key "twice" in scope "pay" ran in the new store`)
		w.wantOpen(1)
	})
}

func TestLateKeyStaysErasedOnceItWasCopiedAndForgotten(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		w.must(w.pay(w.forgottenProcess(), "late", nil))
		w.wantError(w.move(0), "now in the new store")
		w.must(w.start(1).Forget(w.t.Context(), "late"))

		w.must(w.move(0))
		if _, found, err := w.start(1).Inspect(w.t.Context(), "late"); found || err != nil {
			w.t.Errorf("got %v and %v, want no record", found, err)
		}
	})
}

func TestLateKeyIsNotCopiedWhileItRunsOrWithoutItsTables(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		w.must(idem.Do(w.t.Context(), "late", func(context.Context) error {
			w.wantError(w.move(0), "is running in")
			return nil
		}, idem.On(w.forgottenProcess())))

		_, err := w.run(w.remote(0), w.remote(1), idemmove.Options{WithTables: true})
		w.wantError(err, `before it's retried in the new one: "late"`)
		if found := w.entries(1, "late"); len(found) > 0 {
			w.t.Errorf("the new store has %v", found)
		}
	})
}
