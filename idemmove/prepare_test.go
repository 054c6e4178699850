package idemmove_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/idemmove"
)

// prepareWhile calls f just before the copying reads the old store.
func (w *world) prepareWhile(f func()) error {
	_, err := w.run(w.remote(0), w.remote(1), idemmove.Options{Prepare: true, Progress: func(p idemmove.Progress) {
		if p.Stage == "Copying" && p.Done == 0 {
			time.Sleep(time.Second)
			f()
			time.Sleep(time.Second)
		}
	}})
	return err
}

// failAfterStep leaves the key unfinished, with one finished step.
func (w *world) failAfterStep(key string, opts ...idem.OperationOption) {
	w.wantError(idem.Do(w.t.Context(), key, func(ctx context.Context) error {
		_, err := idem.Step(ctx, "charge", func(context.Context) (string, error) { return "receipt", nil })
		w.must(err)
		return errDown
	}, idem.On(w.start(0, opts...))), errDown.Error())
}

func TestCallThatWasUnfinishedWhilePreparingMayExpireBeforeTheMove(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		w.must(w.prepareWhile(func() { w.failAfterStep("busy", idem.WithRetention(idem.RetainForever)) }))
		w.must(idem.Do(w.t.Context(), "busy", func(context.Context) error { return nil }, idem.On(w.start(0, idem.WithRetention(time.Hour)))))
		time.Sleep(3 * time.Hour)
		w.must(w.move(0))
		if left := w.entries(1, "busy"); slices.ContainsFunc(left, func(e driver.Entry) bool { return e.State != driver.StateCompleted }) {
			w.t.Errorf("the new store has %+v", left)
		}
	})
}

func TestCallInTheNewStoreWhilePreparingIsNeverOverwritten(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		w.wantError(w.prepareWhile(func() {
			w.must(w.call(0, "busy"))
			w.must(w.ignoreSigns(1, "early"))
		}), `key "early" in scope "pay" ran in the new store`)
		w.wantError(w.move(0), "ran in the new store")
	})
}

// Redis starts the expiry of a step whose call it lacks, and only another import stops that.
func TestStepThatArrivedLongBeforeItsCallIsWrittenAgain(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		w.failAfterStep("pending", idem.WithRetention(idem.RetainForever))
		time.Sleep(time.Minute)
		from := w.remote(0)
		from.hides = func(e driver.Entry) bool { return e.Key.ID == "pending" } // as if it began after the export passed its key
		_, err := w.run(from, w.remote(1), idemmove.Options{Prepare: true})
		w.must(err)
		time.Sleep(time.Hour)

		to := &showsLinks{remote: w.remote(1), originals: w.entries(0, "pending")}
		report, err := w.run(w.remote(0), to, idemmove.Options{})
		if err != nil || report.Written != len(to.originals) {
			w.t.Errorf("got %+v and %v, want the call and its step to be written", report, err)
		}
	})
}

// showsLinks exports a step's link even if its call hasn't arrived, as a server does.
type showsLinks struct {
	*remote

	originals []driver.Entry
}

func (s *showsLinks) Export(ctx context.Context, p driver.ExportParams) error {
	yield := p.Yield
	p.Yield = func(e driver.Entry) error {
		if i := slices.IndexFunc(s.originals, func(original driver.Entry) bool { return original.Key == e.Key }); i >= 0 {
			e.Step = s.originals[i].Step
		}
		return yield(e)
	}
	return s.remote.Export(ctx, p)
}

// A step has no link if an earlier release stored it, or if a Redis user lacks the permission.
func TestRenewalOfAnUnlinkedStepAfterPreparingIsCopied(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		step := w.entries(0, "charge")[0]
		step.Key.ID, step.Step, step.Retention = "unlinked", nil, time.Hour
		w.must(w.stores[0].Import(w.t.Context(), driver.ImportParams{Entries: []driver.Entry{step}}))
		w.prepare()
		_, err := w.stores[0].Resolve(w.t.Context(), driver.ResolveParams{
			Key: step.Key, Fence: step.Fence, Action: driver.ResolveRetain, Retention: 48 * time.Hour, Format: 1,
		})
		w.must(err)
		w.must(w.move(0))
		if got := w.entries(1, "unlinked")[0].Retention; got < 48*time.Hour {
			w.t.Errorf("the copy's retention is %v", got)
		}
	})
}
