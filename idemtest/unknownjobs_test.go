package idemtest

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestCheckCanTellAJobThatAwaitsAnOperatorFromALostOne(t *testing.T) {
	t.Parallel()
	job := chargingInAJob(keptForAMonth, windowOf23Hours)
	awaitedOperator := false
	chargedOrListed := WithCheck(func(end End) error {
		awaitsOperator := slices.Contains(end.UnknownJobs, "charge")
		awaitedOperator = awaitedOperator || awaitsOperator && !end.Unknown
		switch {
		case end.Effects["charge"] == 0 && !awaitsOperator:
			return errors.New("the charge was lost")
		case awaitsOperator && len(end.UnknownJobs) > 1:
			return errors.New("the job is listed twice")
		}
		return nil
	})
	if got := firstLateReport(t, job, chargedOrListed); got != "" || !awaitedOperator {
		t.Errorf("got the report %q, and a job that awaits an operator: %v; want no report, and such a job", got, awaitedOperator)
	}

	charged := WithCheck(func(end End) error {
		if end.Effects["charge"] == 0 {
			return errors.New("the charge is missing")
		}
		return nil
	})
	if got, want := firstLateReport(t, job, charged), "End.UnknownJobs"; !strings.Contains(got, want) {
		t.Errorf("got %q, want a remedy with %q", got, want)
	}
}

// unreadableStore fails to inspect any key, as a store may that chooses its table by the context.
type unreadableStore struct{ driver.Driver }

func (unreadableStore) Inspect(context.Context, driver.InspectParams) (driver.InspectResult, error) {
	return driver.InspectResult{}, driver.ErrInvalid
}

func TestStoreDecidesWhichJobsAreUnknownIfItCanBeAsked(t *testing.T) {
	t.Parallel()
	memory := stores.Memory(t)
	op := stores.Operation(t, "payments", memory, idem.AtMostOnce)
	var claims []seenClaim
	seemedUnknown := map[driver.Key]bool{}
	for _, c := range []struct {
		scopes []string
		err    error
	}{
		{[]string{"given up", identity.LaterScope}, context.DeadlineExceeded},
		{[]string{"settled", identity.LaterScope}, nil},
		{[]string{"nested call", "ann"}, context.DeadlineExceeded},
	} {
		_ = idem.Do(t.Context(), "k", func(context.Context) error { return c.err }, idem.On(op), idem.WithScope(c.scopes[0]), idem.WithScope(c.scopes[1]))
		key := driver.Key{Scope: identity.JoinScope("payments", c.scopes...), ID: "k"}
		claims = append(claims, seenClaim{Key: key})
		seemedUnknown[key] = c.scopes[0] != "given up"
	}

	for store, want := range map[driver.Driver]string{memory: "given up", unreadableStore{memory}: "settled", struct{ driver.Driver }{memory}: "settled"} {
		w := new(config).newWorld(store, faultSchedule{})
		w.claims, w.unknownOutcomes = claims, seemedUnknown
		if got := w.unknownJobs(); !slices.Equal(got, []string{want}) {
			t.Errorf("%T: got %q, want only %q", store, got, want)
		}
	}
}

func TestRemedyBlamesAJobsRerunWindowOnlyAfterALateRetry(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		delay time.Duration
		jobs  []string
		want  bool
	}{{time.Hour, []string{"charge"}, true}, {time.Hour, nil, false}, {0, []string{"charge"}, false}} {
		remedy := new(config).newWorld(stores.Memory(t), faultSchedule{delay: row.delay}).remedyForFailedUserCheck(End{UnknownJobs: row.jobs})
		if strings.Contains(remedy, "End.UnknownJobs") != row.want {
			t.Errorf("%+v: got %q", row, remedy)
		}
	}
}
