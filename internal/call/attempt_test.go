package call_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
)

func TestRetainOverridesWithRetention(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op, runs := memoryOperation(t, idem.AtLeastOnce), 0
		call := func() {
			_ = idem.Do(t.Context(), "pay-42", func(ctx context.Context) error {
				runs++
				a, _ := idem.FromContext(ctx)
				wantError(t, a.Retain(30), idem.ErrConfig)
				return errors.Join(idem.Permanent(errDeclined), a.Retain(time.Second))
			}, idem.On(op))
		}
		call()
		time.Sleep(999 * time.Millisecond)
		call()
		if runs != 1 {
			t.Fatal("the function ran again, although its outcome was to be kept for 1 s")
		}
		time.Sleep(2 * time.Millisecond)
		if call(); runs != 2 {
			t.Fatal("the outcome was kept for longer than 1 s")
		}
	})
}

func TestDoNotRecordReleasesTheKeyOrMakesItsOutcomeUnknown(t *testing.T) {
	t.Parallel()
	for g, want := range map[idem.Guarantee]driver.State{
		idem.AtLeastOnce: driver.StateReleased, idem.AtMostOnce: driver.StateUncertain,
	} {
		op := memoryOperation(t, g)
		res, err := idem.ExecuteResult(t.Context(), "pay-42", func(ctx context.Context) (int, error) {
			a, _ := idem.FromContext(ctx)
			return 7, a.DoNotRecord()
		}, idem.On(op))
		if err != nil || res.Recorded || res.Value != 7 {
			t.Fatalf("%v: %+v, %v", g, res, err)
		}
		if rec, _, err := op.Inspect(t.Context(), "pay-42"); err != nil || rec.State != want {
			t.Fatalf("%v: %v, %v; want %v", g, rec.State, err, want)
		}
	}
}

func TestAttemptCannotBeChangedAfterTheFunctionHasReturned(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce)
	var a *idem.Attempt
	_ = idem.Do(t.Context(), "pay-42", func(ctx context.Context) error { a, _ = idem.FromContext(ctx); return nil }, idem.On(op))
	wantError(t, a.DoNotRecord(), idem.ErrConfig)
	wantError(t, a.Retain(time.Hour), idem.ErrConfig)
}

func TestEveryMethodOfANilAttemptPanicsWithTheReason(t *testing.T) {
	t.Parallel()
	attempt, _ := idem.FromContext(t.Context())
	value := reflect.ValueOf(attempt)
	for i := range value.NumMethod() {
		t.Run(value.Type().Method(i).Name, func(t *testing.T) {
			t.Parallel()
			method := value.Method(i)
			args := make([]reflect.Value, method.Type().NumIn())
			for n := range args {
				args[n] = reflect.Zero(method.Type().In(n))
			}
			if method.Type().IsVariadic() {
				args = args[:len(args)-1]
			}
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, "FromContext") {
					t.Errorf("got the panic %q, want one that names FromContext", got)
				}
			}()
			method.Call(args)
		})
	}
}
