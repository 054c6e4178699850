package oncall_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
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

		record := openConsole(t, store).find("p7").want(http.StatusOK, ">unfinished<")
		record.submit("action", "not-run").want(http.StatusOK, "rerun window has ended")
		record = record.submit("action", "step-succeeded", "result", `{"ID":"tr_1","Cents":500}`, "override", "yes").submit()
		record.submit("action", "failed", "failure", "declined").want(http.StatusUnprocessableEntity, "continue the call instead")
		confirmation := record.submit("action", "not-run")
		if strings.Contains(confirmation.body, "rerun window has ended") {
			t.Error("the page says that the call won't continue")
		}
		confirmation.submit().want(http.StatusOK, "The call continues", "<dd>AtLeastOnce</dd>")

		if after := s.record(); after.Status != admin.Unfinished || after.ClaimedAt.Sub(before.ClaimedAt).Abs() > time.Millisecond {
			t.Errorf("got %+v, want an unfinished call that began at %v", after, before.ClaimedAt)
		}
		testenv.Must(t, s.call())
		s.wantEffects("reserve", "pay", "book tr_1")
	})
}

func TestNotRunWithoutASettledStepDoesNotLiftAnUnfinishedSagasWindow(t *testing.T) {
	t.Parallel()
	onEveryStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		s := start(t, store, reservePayAndBook, idem.WithRerunWindow(shortWindow))
		wantError(t, s.call(), errTimeout, "")
		time.Sleep(2 * shortWindow)
		wantError(t, s.proceed(), idem.ErrOutcomeUnknown, "")
		s.wantEffects("reserve", "pay")
	})
}
