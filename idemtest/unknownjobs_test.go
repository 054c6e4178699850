package idemtest

import (
	"errors"
	"slices"
	"strings"
	"testing"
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
