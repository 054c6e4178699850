package callstate_test

import (
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/callstate"
)

func TestDriversReadTheWindowOfAnyOwner(t *testing.T) {
	t.Parallel()
	const window = 23*time.Hour + time.Nanosecond
	firstRun := time.UnixMicro(1_800_000_000_000_000)

	for _, description := range []string{"web-1", "web (blue)", "web (idem.RerunWindow 1s)", strings.Repeat("é", 200)} {
		owner := callstate.Owner{Description: description, FollowsCrash: true, HasOuterScope: true}
		first := owner.String()
		r := driver.Record{State: driver.StateReleased, Generation: firstRun.UnixMicro(), Owner: owner.WithWindow(window).String()}
		r.CheckWindow(firstRun, firstRun.Add(2*window))
		if want := firstRun.Add(window); !r.UnknownSince.Equal(want) || callstate.ParseOwner(r.Owner).Window == 0 {
			t.Errorf("%q is unknown since %v, want %v", r.Owner, r.UnknownSince, want)
		}
		if shown := callstate.OwnerToShow(r.Owner); shown != first && len(description) < driver.MaxOwner {
			t.Errorf("%q is shown as %q, want %q", r.Owner, shown, first)
		}
	}
}
