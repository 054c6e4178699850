package compat_test

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

func TestHonestRetryIsReplayedWhicheverVersionStoredItsFingerprint(t *testing.T) {
	t.Parallel()
	replayed := func(header string, otherRequest int) report {
		return report{Answer: fmt.Sprintf("202 %q receipt for order-7, first: true; another request: %d", header, otherRequest)}
	}
	refusing := func(header string) report { return replayed(header, http.StatusUnprocessableEntity) }
	// The release takes the new fingerprints for another version, and doesn't compare them.
	notComparing := replayed("sub-1", http.StatusAccepted)

	for name, c := range map[string]struct {
		first, retry *version
		want         map[string]report
	}{
		"the release receives the request": {lastRelease, checkout, map[string]report{
			"password": refusing(""), "compressed request": refusing(""), "own header": refusing(""),
		}},
		"the release receives the retry": {checkout, lastRelease, map[string]report{
			"password": notComparing, "compressed request": notComparing, "own header": refusing("sub-1"),
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			allstores.Each(t, durableStores, func(t *testing.T, store testenv.Name) {
				t.Helper()
				place, scenarios := newPlace(t, store), slices.Collect(maps.Keys(c.want))
				call[map[string]report](t, c.first, "first", place, scenarios...)
				if got := call[map[string]report](t, c.retry, "again", place, scenarios...); !maps.Equal(got, c.want) {
					t.Errorf("got %+v, want %+v", got, c.want)
				}
			})
		})
	}
}
