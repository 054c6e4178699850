package idemmove_test

import (
	"errors"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/idemmove"
	"github.com/idem-go/idem/internal/driverkit/moving"
)

var errCrash = errors.New("crash")

// traffic sends a new key and every earlier one to each store that a move has reached.
func (w *world) traffic() {
	w.runs[strconv.Itoa(len(w.runs))] += 0
	for i := range w.stores {
		if i == 1 && w.sign(i).Move == "" {
			continue
		}
		for key := range w.runs {
			if err := w.call(i, key); (err == nil) != w.isOpen(i) {
				w.t.Errorf("store %d has the sign %+v, but a call returned %v", i, w.sign(i), err)
			}
		}
	}
}

// checkSeals fails unless an open store can continue the unfinished call, and the store that it came from can't.
func (w *world) checkSeals() {
	for i := range w.stores {
		for _, e := range w.entries(i, "unfinished") {
			isSealed := e.Format > 1
			if w.isOpen(i) && isSealed || w.sign(i).Place == moving.Away && w.isOpen(1-i) && !isSealed {
				w.t.Errorf("the signs are %+v and %+v, and store %d has the format %d", w.sign(0), w.sign(1), i, e.Format)
			}
		}
	}
	if w.isOpen(0) && w.isOpen(1) {
		w.t.Error("both stores are open")
	}
}

func (w *world) moveAndUse(from int) {
	_ = w.move(from)
	w.traffic()
}

// interference runs at each write from some point on. since counts the earlier times.
type interference func(w *world, from, since int) error

func onceOnly(f func(w *world, from int)) interference {
	return func(w *world, from, since int) error {
		if since == 0 {
			time.Sleep(time.Millisecond)
			f(w, from)
		}
		return nil
	}
}

// Each interference begins at every point of a move, and of its rollback. The next run then finishes it or goes back.
func TestNoInterruptionRunsAKeyTwice(t *testing.T) {
	t.Parallel()
	for name, interfere := range map[string]interference{
		"crash":     func(*world, int, int) error { return errCrash },
		"one error": func(_ *world, _, since int) error { return map[bool]error{true: errCrash}[since == 0] },
		"one call":  onceOnly(func(w *world, _ int) { w.traffic() }),
		"traffic": func(w *world, _, _ int) error {
			time.Sleep(300 * time.Millisecond)
			w.traffic()
			return nil
		},
		"stall while another run finishes":           onceOnly(func(w *world, from int) { w.moveAndUse(from) }),
		"stall while another run cancels":            onceOnly(func(w *world, from int) { w.moveAndUse(1 - from) }),
		"stall while the alias moves and comes back": onceOnly(func(w *world, from int) { w.moveAndUse(from); w.moveAndUse(1 - from) }),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for variant := range 4 {
				for at, wasReached := 0, true; wasReached && !t.Failed(); at++ {
					inWorld(t, func(w *world) { wasReached = w.interrupt(interfere, at, variant%2, variant/2 == 1) })
					if t.Failed() {
						t.Logf("variant %d failed at point %d", variant, at)
					}
				}
			}
		})
	}
}

func (w *world) interrupt(interfere interference, at, from int, goesBack bool) (wasReached bool) {
	if from == 1 {
		w.must(w.move(0))
		w.must(w.call(1, "later"))
	}
	// A move's writes overlap. This lock is a channel, so that the simulated clock runs while one waits for it.
	turn, point := make(chan bool, 1), -at
	hook := func() error {
		turn <- true
		defer func() { <-turn }()
		w.checkSeals()
		if point++; point > 0 {
			return interfere(w, from, point-1)
		}
		return nil
	}
	_, _ = w.run(&remote{Store: w.stores[from], hook: hook}, &remote{Store: w.stores[1-from], hook: hook}, idemmove.Options{})
	w.checkSeals()
	w.traffic()

	to := 1 - from
	if goesBack {
		to = from
	}
	if err := w.move(1 - to); err != nil && !w.isOpen(to) { // a move that never began can't be canceled
		w.t.Errorf("the next run returned %v", err)
	}
	w.checkSeals()
	w.wantOpen(to)
	w.traffic()
	return point > 0
}

func TestOnlyOneOfTwoSimultaneousMovesOpensItsStore(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		var failures [2]error
		var moves sync.WaitGroup
		for i, to := range []*remote{w.remote(1), {Store: newMemory()}} {
			moves.Go(func() { _, failures[i] = w.run(w.remote(0), to, idemmove.Options{}) })
		}
		moves.Wait()
		if (failures[0] == nil) == (failures[1] == nil) {
			w.t.Errorf("the moves returned %v", failures)
		}
	})
}

func TestLocksOutlastAReadThatTakesHours(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		from, to := w.remote(0), w.remote(1)
		to.onExport = func(driver.ExportParams) {
			time.Sleep(2 * time.Hour)
			_, _ = from.Purge(w.t.Context(), driver.PurgeParams{Limit: 100})
		}
		_, err := w.run(from, to, idemmove.Options{})
		w.must(err)
		w.wantOpen(1)
	})
}
