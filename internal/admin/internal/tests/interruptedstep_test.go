package tests_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// stallAtSecondStep leaves the key "k" with one finished step, and an interrupted one named "pay".
func stallAtSecondStep(t *testing.T, d driver.Driver) {
	t.Helper()
	_ = idem.Do(t.Context(), "k", func(ctx context.Context) error {
		testenv.Must(t, testenv.ErrorOf(idem.Step(ctx, "reserve", func(context.Context) (int, error) { return 1, nil })))
		return testenv.ErrorOf(idem.Step(ctx, "pay", func(context.Context) (int, error) { return 0, context.DeadlineExceeded }))
	}, idem.On(stores.Operation(t, "payments", d, idem.AtMostOnce)))
}

func TestOperatorIsToldNotToContinueIfAStepMayNotHaveBeenRecorded(t *testing.T) {
	t.Parallel()
	d := spy.New(t)
	stallAtSecondStep(t, d)
	s := admin.New(d, ignore)
	f, err := admin.FoundStepSuccess("pay", []byte("7"))
	testenv.Must(t, err)

	d.Set(&d.CompleteHook, spy.Fails)
	testenv.WantMessage(t, s.ResolveStep(t.Context(), show(t, s, "k"), f, why), "don't continue the call yet")
}

func TestPageOffersToSettleAStepOnlyUntilItsCallEnds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, _ := allstores.SQL(t, testenv.SQLite)
		stallAtSecondStep(t, d)
		isOffered := func() bool {
			return strings.Contains(consolePageOf(t, d.(*idemsql.Store), "k"), "What happened to the step?")
		}
		if !isOffered() {
			t.Error("the page doesn't offer to settle the step")
		}

		s := admin.New(d, ignore)
		testenv.Must(t, s.Resolve(t.Context(), show(t, s, "k"), found(t, "7"), why))
		if isOffered() {
			t.Error("the page offers to settle a step of a call that ended")
		}
	})
}

func TestKeysOfAStepsMapMustBeExact(t *testing.T) {
	t.Parallel()
	d, s := memory(t)
	op := stores.Operation(t, "payments", d, idem.AtMostOnce)
	for key, err := range map[string]error{"paid": nil, "k": context.DeadlineExceeded} {
		_ = idem.Do(t.Context(), key, func(ctx context.Context) error {
			return testenv.ErrorOf(idem.Step(ctx, "pay", func(context.Context) (map[string]string, error) {
				return map[string]string{"TransferID": "tr_1"}, err
			}))
		}, idem.On(op))
	}

	r := show(t, s, "k")
	for result, want := range map[string]error{`{"TransferID":"tr_2"}`: nil, `{"transfer_id":"tr_2"}`: admin.ErrUnlike} {
		f, err := admin.FoundStepSuccess("pay", []byte(result))
		testenv.Must(t, err)
		if _, err := s.ReviewStep(t.Context(), &r, f); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", result, err, want)
		}
	}
}
