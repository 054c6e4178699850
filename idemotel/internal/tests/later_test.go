package tests_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/testenv"
)

func TestGaugesShowTheCallsOfLaterUntilTheySucceed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder(t)
		store, err := idemmemory.New()
		testenv.Must(t, err)
		op := r.operation(t, store, idem.AtLeastOnce)
		_, err = r.ObserveLater(op)
		testenv.Must(t, err)

		var brokerIsUp atomic.Bool
		publish, err := idem.Later(op, "publish", func(id string) (string, error) { return id, nil }, func(context.Context, string) error {
			if !brokerIsUp.Load() {
				return errors.New("the broker is down")
			}
			return nil
		})
		testenv.Must(t, err)
		go func() { _ = op.Resume(t.Context()) }()

		want := func(calls int64, age time.Duration) {
			t.Helper()
			synctest.Wait()
			const labels = "idem.function=publish,idem.operation=payments"
			waiting, found := r.read(t, "idem.later.waiting")[labels]
			if oldest := r.read(t, "idem.later.age")[labels].sum; !found || waiting.count != calls || oldest != age.Seconds() {
				t.Errorf("%d calls wait for up to %v s (reported: %v), want %d and %v", waiting.count, oldest, found, calls, age)
			}
		}
		for _, id := range []string{"first", "second"} {
			testenv.Must(t, publish(t.Context(), id))
			time.Sleep(time.Hour)
		}
		want(2, 2*time.Hour)

		brokerIsUp.Store(true)
		time.Sleep(time.Hour)
		want(0, 0)
	})
}
