package call

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestRequestsContextIsDoneAtItsDeadlineEvenIfItsTimerIsLate(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		timerDelay time.Duration
		want       error
	}{
		"a timer on time":           {0, context.DeadlineExceeded},
		"a timer after a pause":     {10 * time.Millisecond, context.DeadlineExceeded},
		"a context without a timer": {time.Hour, context.Canceled},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for _, ask := range []func(context.Context) bool{
				func(ctx context.Context) bool { return ctx.Err() != nil },
				isDone,
			} {
				synctest.Test(t, func(t *testing.T) {
					inner, cancel := context.WithTimeout(t.Context(), time.Minute+c.timerDelay)
					defer cancel()
					ctx := &punctualContext{inner, time.Now().Add(time.Minute), cancel}
					if time.Sleep(time.Minute - time.Nanosecond); ask(ctx) {
						t.Error("the context is done before its deadline")
					}
					if time.Sleep(time.Nanosecond); !ask(ctx) || !errors.Is(inner.Err(), c.want) {
						t.Errorf("got %v at the deadline, want %v", inner.Err(), c.want)
					}
				})
			}
		})
	}
}

func isDone(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return true
	default:
		return false
	}
}
