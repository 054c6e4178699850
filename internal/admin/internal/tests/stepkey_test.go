package tests_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/driverkit/enlist"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/protocol/steprecord"
	"github.com/idem-go/idem/internal/testenv"
)

// wantStepNeeded checks how the refusal of a key without a step begins, or that there's none if want
// is empty.
func wantStepNeeded(t *testing.T, s *admin.Store, want string, calls ...admin.Record) {
	t.Helper()
	_, err := s.CheckStepKeys(t.Context(), calls, nil)
	if want == "" && err != nil || want != "" && (!errors.Is(err, admin.ErrStepNeeded) || !strings.HasPrefix(err.Error(), want)) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestKeyWithoutAStepIsRefusedOnlyForACallThatRanOne(t *testing.T) {
	t.Parallel()
	const stoppedIn = "a call stopped in the steps "
	long := strings.Repeat("x", 250)
	for _, c := range []struct {
		key     string
		actions []action
		want    string
	}{
		{"k", []action{timeOut}, ""},
		{"k", []action{reserve, pay}, stoppedIn + `["pay"]`},
		{"k", []action{step("bank", pay)}, stoppedIn + `["bank / pay"]`},
		{"k", []action{reserve, timeOut}, `a call finished the steps ["reserve"]`},
		{"k", []action{finished(enlist.MarkStepName), timeOut}, ""},
		{"k", []action{interrupted(long)}, stoppedIn + `["` + steprecord.ShortenedName},
		{long, []action{pay}, stoppedIn + `["` + steprecord.ShortenedName},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSaga(t)
			s.key.ID = "another call"
			s.do(interrupted("refund"), interrupted(long))
			s.key.ID = c.key
			wantStepNeeded(t, s.tools, c.want, s.do(c.actions...).record())
		})
	}
}

func TestStepsOfCallsInSeveralScopesAreNamedOnce(t *testing.T) {
	t.Parallel()
	keys := []driver.Key{keyIn("payments", "k", "ann"), keyIn("payments", "k", "bob"), keyIn("payments", "k", "eve")}
	stepOf := func(call driver.Key, name string, attempt int) driver.Record {
		return driver.Record{Key: steprecord.KeyOf(&driver.Record{Key: call}, name), State: driver.StateReleased, Attempt: attempt, LifeLeft: time.Hour}
	}
	s := admin.New(holding(t,
		stepOf(keys[0], "pay", 1), stepOf(keys[1], "pay", 1), stepOf(keys[1], "refund", 1), stepOf(keys[2], "never began", 0),
	), ignore)
	wantStepNeeded(t, s, `a call stopped in the steps ["pay" "refund"]`, admin.Record{Stored: keys[0]}, admin.Record{Stored: keys[1]}, admin.Record{Stored: keys[2]})
}

func TestKeyOfAnotherStepThanTheInterruptedOneComesWithAWarning(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSaga(t).do(reserve, pay)
		for asked, want := range map[string]bool{"pay": false, "reserve": true} {
			warning, err := s.tools.CheckStepKeys(t.Context(), []admin.Record{s.record()}, []string{asked})
			testenv.Must(t, err)
			if (warning != "") != want {
				t.Errorf("%s: got %q, want a warning: %t", asked, warning, want)
			}
		}
	})
}

func TestRecordWithAnotherLayoutThanAStepsDoesNotCountAsOne(t *testing.T) {
	t.Parallel()
	call := keyIn("payments", "k")
	for _, id := range []string{identity.JoinParts("k", "0"), identity.JoinParts("k", "0", identity.JoinParts("pay"), "more")} {
		other := driver.Record{Key: driver.Key{Scope: steprecord.Key(call, 0, "").Scope, ID: id}, State: driver.StateReleased, Attempt: 1}
		wantStepNeeded(t, admin.New(holding(t, other), ignore), "", admin.Record{Stored: call})
	}
}
