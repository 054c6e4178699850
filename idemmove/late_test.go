package idemmove_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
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

// runInBoth runs a key in the new store, and then in the old one, where it returns failure.
func (w *world) runInBoth(old *idem.Operation, key string, failure error) {
	w.must(w.pay(w.start(1), key, nil))
	w.runs[key] = 0
	if err := w.pay(old, key, failure); !errors.Is(err, failure) {
		w.t.Fatal(err)
	}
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

func TestKeyThatRanInBothStoresIsReportedByEveryRun(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		old := w.forgottenProcess()
		w.must(w.call(1, "twice"))
		time.Sleep(time.Second)
		w.must(idem.Do(w.t.Context(), "twice", func(context.Context) error { return nil }, idem.On(old)))

		for range 2 {
			w.wantError(w.move(0), `took effect twice: "twice"`)
		}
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

// jobs registers a handler that returns failure, and returns a function that enqueues a job and lets it run.
func (w *world) jobs(op *idem.Operation, failure error) func(key string) {
	enqueue, err := idem.Later(op, "send", idem.KeyOf(func(key string) string { return key }), func(_ context.Context, key string) error {
		if failure == nil {
			w.runs[key]++
		}
		return failure
	})
	w.must(err)
	return func(key string) {
		w.must(enqueue(w.t.Context(), key))
		synctest.Wait()
		time.Sleep(time.Second)
	}
}

// resume runs the store's unfinished jobs for an hour, one at a time because they share a map.
func (w *world) resume(i int) {
	op := w.start(i, idem.WithConcurrentJobs(1))
	w.jobs(op, nil)
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Hour)
	defer cancel()
	_ = op.Resume(ctx)
	synctest.Wait()
}

func TestLateJobIsNotRevivedAfterItExpiresInTheNewStore(t *testing.T) {
	t.Parallel()
	for from := range 2 {
		inWorld(t, func(w *world) {
			enqueueInOld := w.jobs(w.forgottenProcess(), errDown)
			enqueueInOld("only old")
			enqueueInOld("both")
			w.jobs(w.start(1), nil)("both")
			w.wantError(w.move(0), `"both"`)
			w.resume(1)

			time.Sleep(48 * time.Hour)
			err := w.move(from)
			w.resume(1 - from)
			if err != nil || w.runs["only old"] != 1 || w.runs["both"] != 1 {
				w.t.Errorf("a move from store %d returned %v, and the runs are %v", from, err, w.runs)
			}
		})
	}
}

func TestErasedStepOfALateKeyStaysErased(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		old := w.forgottenProcess()
		w.must(idem.Do(w.t.Context(), "erased", func(ctx context.Context) error {
			time.Sleep(time.Second)
			_, err := idem.Step(ctx, "charge", func(context.Context) (string, error) { return "personal data", nil })
			return err
		}, idem.On(old)))
		w.wantError(w.move(0), "only there (1)")
		w.must(w.start(1).Forget(w.t.Context(), "erased"))

		time.Sleep(time.Second)
		w.must(w.pay(old, "later", nil))
		w.wantError(w.move(0), "only there (1)")
		if found := w.entries(1, "erased"); len(found) > 0 {
			w.t.Errorf("the new store has %v", found)
		}
	})
}

func TestRollbackStopsOnceForAKeyThatRanInBothStores(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		old := w.forgottenProcess()
		w.wantError(w.pay(old, "old first", errDown), errDown.Error())
		w.runs["old first"] = 0
		w.must(w.pay(w.start(1), "old first", nil))
		w.runInBoth(old, "new first", errDown)

		w.wantError(w.move(1), `"new first", "old first"`)
		w.wantOpen(1)
		w.must(w.move(1))
		w.wantOpen(0)
		w.must(w.pay(w.start(0), "old first", nil))
		w.must(w.pay(w.start(0), "new first", nil))
	})
}

func TestLateKeyThatStopsARollbackWithTablesCanBeForgotten(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		w.wantError(w.pay(w.forgottenProcess(), "half done", errDown), errDown.Error())
		_, err := w.run(w.remote(1), w.remote(0), idemmove.Options{WithTables: true})
		w.wantError(err, "forget it in the new one")

		key := driver.Key{Scope: "pay", ID: "half done"}
		seen, err := w.stores[0].Inspect(w.t.Context(), driver.InspectParams{Key: key})
		w.must(err)
		_, err = w.stores[0].Resolve(w.t.Context(), driver.ResolveParams{Key: key, Fence: seen.Record.Fence, Action: driver.ResolveForget, Format: 1})
		w.must(err)
		_, err = w.run(w.remote(1), w.remote(0), idemmove.Options{WithTables: true})
		w.must(err)
		w.wantOpen(0)
	})
}

func TestEveryLateKeyThatNeedsACheckIsNamed(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		old := w.forgottenProcess()
		for i := range 30 {
			w.runInBoth(old, fmt.Sprint("order ", i), nil)
		}
		err := w.move(0)
		for i := range 30 {
			w.wantError(err, fmt.Sprintf(`"order %d"`, i))
		}
	})
}

// watched calls its functions for each entry that a move reads or writes.
type watched struct {
	*remote

	afterYield, onImport func(driver.Entry)
}

func (s watched) Export(ctx context.Context, p driver.ExportParams) error {
	yield := p.Yield
	p.Yield = func(e driver.Entry) error {
		defer s.afterYield(e)
		return yield(e)
	}
	return s.remote.Export(ctx, p)
}

func (s watched) Import(ctx context.Context, p driver.ImportParams) error {
	for _, e := range p.Entries {
		s.onImport(e)
	}
	return s.remote.Import(ctx, p)
}

func TestLateKeyIsCopiedAsSoonAsTheNewStoreIsFoundToLackIt(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		w.must(w.pay(w.forgottenProcess(), "late", nil))
		reads := 0
		from := watched{remote: w.remote(0), onImport: func(driver.Entry) {}, afterYield: func(e driver.Entry) {
			if e.Key.ID == "late" && reads == 3 { // the last read, which copies the calls
				w.must(w.pay(w.start(1), "late", nil))
			}
		}}
		from.onExport = func(driver.ExportParams) { reads++ }
		_, err := w.run(from, w.remote(1), idemmove.Options{})
		w.wantError(err, "only there (1)")
	})
}

// Redis starts the expiry of a step whose call it lacks, and only another import stops that.
func TestLateStepIsWrittenByTheRunThatCopiesItsCall(t *testing.T) {
	t.Parallel()
	for at, wasReached := 0, true; wasReached && !t.Failed(); at++ {
		inWorld(t, func(w *world) {
			old := w.forgottenProcess()
			w.runInBoth(old, "twice", nil)
			w.wantError(w.pay(old, "half done", errDown), errDown.Error())
			wasReached = w.crashAt(at)
			time.Sleep(time.Hour)

			hasStep := false
			_, err := w.run(w.remote(0), watched{remote: w.remote(1), onImport: func(e driver.Entry) {
				if e.Key.ID == "half done" && !hasStep {
					t.Errorf("after a crash at point %d, the call was written without its step", at)
				}
				hasStep = hasStep || e.Step != nil && strings.Contains(e.Key.ID, "half done")
			}}, idemmove.Options{})
			w.wantError(err, `"twice"`)
			w.must(w.pay(w.start(1), "half done", nil))
		})
	}
}

// crashAt repeats the move, but fails each request from the given point on.
func (w *world) crashAt(at int) (wasReached bool) {
	hook := func() error {
		if at--; at < 0 {
			return errCrash
		}
		return nil
	}
	_, _ = w.run(&remote{Store: w.stores[0], hook: hook}, &remote{Store: w.stores[1], hook: hook}, idemmove.Options{})
	return at < 0
}
