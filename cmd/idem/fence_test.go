package main

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/testenv"
)

func TestFenceOfTheLogSelectsTheRecordAmongTenants(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	payments := operation(t, open(t, address), "payments", idem.AtMostOnce)
	fences := map[string]string{}
	for last := int64(0); len(fences) < 3; { // the clock of SQLite may give two tenants one fence, which then selects neither
		tenant := "tenant " + strconv.Itoa(len(fences))
		testenv.Must(t, payments.Forget(t.Context(), "1001", idem.WithScope(tenant)))
		res, _ := idem.ExecuteResult(t.Context(), "1001", func(context.Context) (int, error) { return 0, context.DeadlineExceeded },
			idem.On(payments), idem.WithScope(tenant))
		if res.Fence > last {
			fences[tenant], last = strconv.FormatInt(res.Fence, 10), res.Fence
		}
	}

	for tenant, fence := range fences {
		if got := command(t, "show", "1001", "--store", address); got.status != exitFailed || !strings.Contains(got.stderr, "unknown, fence "+fence) {
			t.Errorf("without a fence: got %+v, want the records with their fences", got)
		}
		if got := command(t, "show", "1001", "--fence", fence, "--store", address); got.status != exitDone || !strings.Contains(got.stdout, tenant) {
			t.Errorf("got %+v, want the record of %s", got, tenant)
		}

		wantChange(t, address, exitDone, "Outcome recorded", "resolve", "1001", "--operation", "payments", "--fence", fence, "--succeeded", "7", "--no-check")
		if record, _, err := payments.Inspect(t.Context(), "1001", idem.WithScope(tenant)); err != nil || !record.Recorded {
			t.Errorf("%s: got %+v and %v, want an outcome", tenant, record, err)
		}
	}
}

func TestChangeThatLacksAScopeDoesNotDenyTheRecord(t *testing.T) {
	t.Parallel()
	address, _ := unsent(t)
	got := command(t, "resolve", "waiting", "--operation", "events", "--failed", "no", "--why", "test", "--yes", "--store", address)
	if got.status != exitNotFound || strings.Contains(got.stderr, "no record") || !strings.Contains(got.stderr, `--scope "publish"`) {
		t.Errorf("got %+v, want the missing flags", got)
	}
}

func TestForgetWarnsBeforeItDeletesAJobWithAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	events := operation(t, open(t, address), "events", idem.AtLeastOnce)
	publish, err := idem.Later(events, "publish", idem.KeyOf(strings.Clone), func(ctx context.Context, _ string) error {
		engine.FromContext(ctx).RefuseStep() // as a step does whose record may have expired
		return idem.ErrOutcomeUnknown
	})
	testenv.Must(t, errors.Join(err, publish(t.Context(), "13"), events.Drain(t.Context())))

	if got := onTerminal(t, "n\n", "forget", "13", "--why", "test", "--store", address); !strings.Contains(got.stderr, "only copy") {
		t.Errorf("got %+v, want a warning about the only copy", got)
	}
	wantChange(t, address, exitDone, "only copy", "forget", "13")
}
