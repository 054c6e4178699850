package tests_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func isFinal(err error) bool {
	e, ok := errors.AsType[*idem.Error](err)
	return ok && e.Final
}

// timeOutBeforeUntilDone leaves an unknown outcome from a deployment whose function had no UntilDone.
func timeOutBeforeUntilDone(t *testing.T, store driver.Driver, g idem.Guarantee, opts ...idem.OperationOption) {
	t.Helper()
	op := stores.Operation(t, "payments", store, g, append(opts, idem.WithRetention(idem.RetainForever))...)
	pay, err := idem.Wrap(op, "pay", idem.KeyOf(strings.Clone), func(context.Context, string) (string, error) {
		return "", context.DeadlineExceeded
	})
	testenv.Must(t, err)
	_, _ = pay(t.Context(), "order-7")
}

func TestUnknownOutcomeIsFinalOnlyIfResumeWillNotFinishIt(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		leave     func(t *testing.T, store driver.Driver, provider *bank)
		hasLookup bool
		wantFinal bool
	}{
		"the window of a lookup ended": {hasLookup: true, leave: func(t *testing.T, store driver.Driver, provider *bank) {
			t.Helper()
			deploy(t, store, provider.charge()).pay()
			time.Sleep(window + time.Hour)
		}},
		"the window of an ordinary step ended": {wantFinal: true, leave: func(t *testing.T, store driver.Driver, provider *bank) {
			t.Helper()
			deploy(t, store, step("charge", provider.request)).pay()
			time.Sleep(window + time.Hour)
		}},
		"an earlier deployment's shorter window ended": {leave: func(t *testing.T, store driver.Driver, provider *bank) {
			t.Helper()
			deploy(t, store, step("charge", provider.request), idem.WithRerunWindow(time.Hour)).pay()
			time.Sleep(2 * time.Hour)
		}},
		"it timed out under AtMostOnce": {hasLookup: true, wantFinal: true, leave: func(t *testing.T, store driver.Driver, _ *bank) {
			t.Helper()
			timeOutBeforeUntilDone(t, store, idem.AtMostOnce)
		}},
		"it timed out under PolicyHold": {hasLookup: true, wantFinal: true, leave: func(t *testing.T, store driver.Driver, _ *bank) {
			t.Helper()
			timeOutBeforeUntilDone(t, store, idem.AtLeastOnce, idem.WithFailurePolicy(idem.PolicyHold))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onEachStore(t, func(t *testing.T, store driver.Driver) {
				t.Helper()
				provider := newCardProvider(losingReplies)
				c.leave(t, store, provider)
				provider.set(healthy)
				f := step("charge", provider.request)
				if c.hasLookup {
					f = provider.charge()
				}
				deploy(t, store, f, idem.WithRerunWindow(window)).wantFinalOrPaid(c.wantFinal)
			})
		})
	}
}

// wantFinalOrPaid checks that what ResultOf says about an unknown outcome comes true, and stays true after a wake.
func (s *service) wantFinalOrPaid(wantFinal bool) {
	s.t.Helper()
	_, err := s.op.ResultOf[string](s.t.Context(), "pay", s.order)
	if !errors.Is(err, idem.ErrOutcomeUnknown) || isFinal(err) != wantFinal {
		s.t.Errorf("ResultOf returned %v; want an unknown outcome with Final = %v", err, wantFinal)
	}

	s.resumeFor(2 * time.Hour)
	if err := s.op.Wake(s.t.Context(), "pay", s.order); isFinal(err) != wantFinal {
		s.t.Errorf("Wake returned %v; want Final = %v", err, wantFinal)
	}
	_, err = s.op.ResultOf[string](s.t.Context(), "pay", s.order)
	if isFinal(err) != wantFinal || (err == nil) == wantFinal {
		s.t.Errorf("after Resume, ResultOf returned %v; want Final = %v, or else a receipt", err, wantFinal)
	}
}
