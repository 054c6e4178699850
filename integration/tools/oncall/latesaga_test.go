package oncall_test

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/bubblestore"
	"github.com/idem-go/idem/internal/testenv/stores"
)

const shortWindow = 20 * time.Millisecond

func TestUnfinishedSagaContinuesFromASettledStepAfterItsWindow(t *testing.T) {
	t.Parallel()
	onEveryStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		s := start(t, store, reservePayAndBook, idem.WithRerunWindow(shortWindow))
		wantError(t, s.call(), errTimeout, "")
		before := s.record()
		time.Sleep(2 * shortWindow)

		record := openConsole(t, store).find("p7").want(http.StatusOK, ">unknown<")
		record = record.submit("action", "step-succeeded", "result", `{"ID":"tr_1","Cents":500}`, "override", "yes").submit()
		record.submit("action", "failed", "failure", "declined").want(http.StatusUnprocessableEntity, "continue the call instead")
		record.submit("action", "not-run").submit().want(http.StatusOK, "The call continues", "<dd>AtLeastOnce</dd>")

		if after := s.record(); after.Status != admin.Unfinished || after.ClaimedAt.Sub(before.ClaimedAt).Abs() > time.Millisecond {
			t.Errorf("got %+v, want an unfinished call that began at %v", after, before.ClaimedAt)
		}
		testenv.Must(t, s.call())
		s.wantEffects("reserve", "pay", "book tr_1")
	})
}

func TestNotRunForASagaThatWasStillUnfinishedDoesNotLiftItsWindow(t *testing.T) {
	t.Parallel()
	bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
		t.Helper()
		s := start(t, store, reservePayAndBook, idem.WithRerunWindow(time.Hour))
		wantError(t, s.call(), errTimeout, "")
		testenv.Must(t, s.resolve(idem.NotRun()))
		time.Sleep(2 * time.Hour)
		wantError(t, s.call(), idem.ErrOutcomeUnknown, "")
		s.wantEffects("reserve", "pay")
	})
}

func TestNotRunFromAPageThatPredatesTheEndOfTheWindowIsRefused(t *testing.T) {
	t.Parallel()
	bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
		t.Helper()
		s := start(t, store, reservePayAndBook, idem.WithRerunWindow(time.Hour))
		wantError(t, s.call(), errTimeout, "")
		confirmation := openConsole(t, store).find("p7").want(http.StatusOK, ">unfinished<").submit("action", "not-run")
		time.Sleep(2 * time.Hour)
		confirmation.submit().want(http.StatusConflict, "changed")
		wantError(t, s.call(), idem.ErrOutcomeUnknown, "")
		s.wantEffects("reserve", "pay")
	})
}

func TestOperatorIsWarnedBeforeEndingACallThatFailedInItsFirstStep(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := stores.Memory(t)
		s := start(t, store, func(ctx context.Context, s *service) (transfer, error) { return s.pay(ctx, "pay") }, idem.WithRerunWindow(time.Hour))
		_ = s.call()
		time.Sleep(2 * time.Hour)
		openConsole(t, store).find(annsPayout.key()).submit("action", "failed", "failure", "declined").want(http.StatusOK, "will never run")
	})
}

func TestOverrideForAResultDoesNotEndASaga(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	s := stalled(t, store, reservePayAndBook)
	whole := []string{"action", "succeeded", "result", `{"ID":"tr_1","Cents":500}`}
	record := openConsole(t, store).find(annsPayout.key())
	record.submit(append(whole, "override", "yes")...).want(http.StatusUnprocessableEntity, "skip the rest of its function", `name="skip"`)
	record.submit(append(whole, "skip", "yes")...).want(http.StatusUnprocessableEntity, "o other result").
		submit(append(whole, "skip", "yes", "override", "yes")...).submit().want(http.StatusOK, "Result recorded")
	testenv.Must(t, s.call())
}
