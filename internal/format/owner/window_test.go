package owner_test

import (
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/owner"
)

func TestDriversReadTheWindowOfAnyOwner(t *testing.T) {
	t.Parallel()
	const window = 23*time.Hour + time.Nanosecond
	firstRun := time.UnixMicro(1_800_000_000_000_000)

	for _, description := range []string{"web-1", "web (blue)", "web (idem.RerunWindow 1s)", strings.Repeat("é", 200)} {
		call := owner.AfterCrash(owner.Call(description, true))
		r := driver.Record{State: driver.StateReleased, Generation: firstRun.UnixMicro(), Owner: owner.WithWindow(call, window)}
		r.CheckWindow(firstRun, firstRun.Add(2*window))
		if want := firstRun.Add(window); !r.UnknownSince.Equal(want) || !owner.HasWindow(r.Owner) {
			t.Errorf("%q is unknown since %v, want %v", r.Owner, r.UnknownSince, want)
		}
		if shown := owner.WithoutWindow(r.Owner); shown != call && len(description) < driver.MaxOwner {
			t.Errorf("%q is shown as %q, want %q", r.Owner, shown, call)
		}
	}
}
