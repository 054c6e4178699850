package tests_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestResultOfTellsHowACallEndedWithoutRunningIt(t *testing.T) {
	t.Parallel()
	onEachStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		for order, err := range map[string]error{"paid": nil, "declined": errDeclined, "timed out": errTimeout} {
			s := deploy(t, store, withKey(err))
			s.order = order
			s.pay()
		}

		reader := deploy(t, store, func(context.Context) error {
			t.Error("ResultOf ran the function")
			return nil
		}).op
		for order, want := range map[string]error{"paid": nil, "declined": errDeclined, "timed out": idem.ErrPending, "new": idem.ErrNoRecord} {
			receipt, err := reader.ResultOf[string](t.Context(), "pay", order)
			if !errors.Is(err, want) || (receipt == "receipt") != (want == nil) {
				t.Errorf("%s: got %q, %v, want the error %v", order, receipt, err, want)
			}
		}
	})
}

func TestResultOfDoesNotPromiseThatResumeFinishesALostClaim(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := spy.New(t)
		s := deploy(t, store, withKey(nil))
		wantStatus := func(want error) {
			t.Helper()
			if _, err := s.op.ResultOf[string](t.Context(), "pay", s.order); !errors.Is(err, want) || errors.Is(err, idem.ErrPending) {
				t.Errorf("got %v, want %v", err, want)
			}
		}

		store.ClaimHooks = []spy.Hook{spy.Loses, spy.Fails, spy.Fails}
		store.Set(&store.ReleaseHook, spy.Fails)
		s.pay()
		time.Sleep(2 * lease)
		wantStatus(idem.ErrInProgress)

		store.Set(&store.ReleaseHook, nil)
		testenv.Must(t, s.op.Drain(t.Context()))
		testenv.Must(t, s.op.ResumeOnce(t.Context()))
		wantStatus(idem.ErrNoRecord)
	})
}

func TestResultOfNeverDeniesACallWhoseRecordMayHaveExpired(t *testing.T) {
	t.Parallel()
	onMemory(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		s := deploy(t, store, approvedCharge, idem.WithRetention(2*day))
		s.wantResponse(paid)
		time.Sleep(3 * day)
		if got := s.status(); got != unknown {
			t.Errorf("got %q, want %q", got, unknown)
		}
	})
}

func TestResultOfReadsAFormerKey(t *testing.T) {
	t.Parallel()
	onMemory(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		s := deploy(t, store, approvedCharge)
		s.wantResponse(paid)

		wasPay := idem.WithFormerKey(func(key string, _ []string) (string, []string) { return key, []string{"pay"} })
		renamed := stores.Operation(t, "payments", store, idem.AtLeastOnce)
		testenv.Must(t, testenv.ErrorOf(idem.Wrap(renamed, "capture", idem.KeyOf(strings.Clone), s.call, idem.UntilDone(), idem.WithoutFingerprint(), wasPay)))
		if got := statusOf(renamed.ResultOf[string](t.Context(), "capture", s.order)); got != paid {
			t.Errorf("got %q, want %q", got, paid)
		}
	})
}

func TestResultOfRefusesAFunctionThatItCannotRead(t *testing.T) {
	t.Parallel()
	s := deploy(t, stores.Memory(t), approvedCharge)
	testenv.Must(t, testenv.ErrorOf(idem.Wrap(s.op, "plain", idem.KeyOf(strings.Clone), s.call, idem.WithoutFingerprint())))

	for want, err := range map[string]error{
		"exactly one function":       testenv.ErrorOf(s.op.ResultOf[string](t.Context(), "pya", s.order)),
		"not wrapped with UntilDone": testenv.ErrorOf(s.op.ResultOf[string](t.Context(), "plain", s.order)),
		"returns string, not int":    testenv.ErrorOf(s.op.ResultOf[int](t.Context(), "pay", s.order)),
	} {
		testenv.WantMessage(t, err, want)
		if !errors.Is(err, idem.ErrConfig) {
			t.Errorf("got %v, want ErrConfig", err)
		}
	}
}
