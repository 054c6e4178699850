package tests_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
)

func TestOperatorIsWarnedOnlyOfTheRisksOfTheirFinding(t *testing.T) {
	t.Parallel()
	const unrecognized, compensated, unfinished = "won't release its funds", "can pay without them", "remaining steps will never run"
	success, err := admin.FoundSuccess([]byte("1"))
	testenv.Must(t, err)
	failure, notRun := admin.FoundFailure("declined"), admin.FoundNotRun()
	steps := []driver.Step{{Name: "reserve"}}
	job := admin.Record{Status: admin.Succeeded,
		Scopes: []string{"announce", "idem.Later"}}

	for name, c := range map[string]struct {
		record       admin.Record
		finding      admin.Finding
		failsRequest bool
		want         []string
	}{
		"success":                    {record: admin.Record{Status: admin.Unknown}, finding: success},
		"corrected to a success":     {record: admin.Record{Status: admin.Failed}, finding: success},
		"failure":                    {record: admin.Record{Status: admin.Unknown}, finding: failure, want: []string{unrecognized}},
		"corrected to a failure":     {record: admin.Record{Status: admin.Succeeded}, finding: failure, want: []string{unrecognized}},
		"failure of a saga":          {record: admin.Record{Status: admin.Unfinished}, finding: failure, want: []string{unfinished, unrecognized}},
		"failure of an HTTP request": {record: admin.Record{Status: admin.Unknown}, finding: failure, failsRequest: true, want: []string{"a 500"}},
		"failure of a job":           {record: job, finding: failure},
		"not run":                    {record: admin.Record{Status: admin.Unknown}, finding: notRun},
		"not run after steps":        {record: admin.Record{Status: admin.Unknown, Steps: steps}, finding: notRun, want: []string{compensated, "Ask its client"}},
		"resumed early":              {record: admin.Record{Status: admin.Unfinished, Steps: steps, Input: new(admin.Outcome)}, finding: notRun},
		"corrected to not run":       {record: admin.Record{Status: admin.Failed}, finding: notRun, want: []string{compensated}},
		"job corrected to not run":   {record: job, finding: notRun, want: []string{"won't run it again", compensated}},
		"success of a running call":  {record: admin.Record{Status: admin.Running, Input: new(admin.Outcome)}, finding: success},
		"no finding":                 {record: admin.Record{Status: admin.Unknown, Steps: steps}},
	} {
		if got := c.record.Warnings(c.finding, c.failsRequest); !slices.EqualFunc(got, c.want, strings.Contains) {
			t.Errorf("%s: got the warnings %q, want %q", name, got, c.want)
		}
	}
}
