package tests_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestOverviewNamesAFunctionsOldestJob(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := newOutbox(t, stores.Memory(t))
		for _, id := range []string{"b", "a", "c"} { // so that the oldest is listed neither first nor last
			o.call(id, errNoTopic)
			time.Sleep(time.Second)
		}
		overview, err := o.Overview(t.Context(), admin.ScanAll)
		testenv.Must(t, err)
		if got := overview.Functions[0].Oldest; got != keyOfEvent("b") {
			t.Errorf("got %v, want the job b", got)
		}
	})
}

func TestRetryAllChangesNothingWithoutAReason(t *testing.T) {
	t.Parallel()
	o := newOutbox(t, stores.Memory(t))
	o.call("e", errNoTopic)
	testenv.WantMessage(t, testenv.ErrorOf(o.RetryAll(t.Context(), "events", "publish", admin.Reason{Who: "ann"})), "reason")
	o.resume(nil)
	o.wantSent(0)
}
