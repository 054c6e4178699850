package tests_test

import (
	"bytes"
	"fmt"
	"math"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

var addressPattern = regexp.MustCompile(`[\w.]+:\d+\b`)

// behindProxy opens an empty store whose connections pass through the returned proxy.
func behindProxy(t *testing.T, name testenv.Name) (driver.Driver, *faults.Proxy) {
	t.Helper()
	place := allstores.NewPlace(t, name)
	addresses := addressPattern.FindAllString(place.DSN, -1)
	address := addresses[len(addresses)-1]
	proxy, err := faults.NewProxy(address)
	testenv.Must(t, err)
	t.Cleanup(func() { _ = proxy.Close() })

	place.DSN = strings.Replace(place.DSN, address, proxy.Addr(), 1)
	store := place.Open(t).Driver

	// A new Redis store scans once, a little in each call, for records in idem's first format.
	for detector := traits.Of(store).FirstFormat; name == testenv.Redis && detector.MayHaveRecords(t.Context()); {
		testenv.Must(t, t.Context().Err())
	}
	return store, proxy
}

// fewestTrips leaves out the requests that only some calls need, such as those that open a connection or
// prepare a statement.
func fewestTrips(proxy *faults.Proxy, call func(i int)) int {
	fewest := math.MaxInt
	for i := range 10 {
		before := proxy.RoundTrips()
		call(i)
		fewest = min(fewest, proxy.RoundTrips()-before)
	}
	return fewest
}

func TestLookupAndResultOfAddNoRoundTrip(t *testing.T) {
	t.Parallel()
	servers := []testenv.Name{testenv.Postgres, testenv.MySQL, testenv.Redis}
	allstores.Each(t, servers, func(t *testing.T, name testenv.Name) {
		t.Helper()
		store, proxy := behindProxy(t, name)
		tripsOfFirstRun := func(s *service, prefix string) int {
			return fewestTrips(proxy, func(i int) {
				testenv.Must(t, testenv.ErrorOf(s.call(t.Context(), fmt.Sprint(prefix, i))))
			})
		}

		b := newBank(healthy)
		s := deploy(t, store, b.charge())
		lookup := tripsOfFirstRun(s, "lookup-")
		ordinary := tripsOfFirstRun(deploy(t, store, step("charge", b.request)), "ordinary-")
		unrecorded := tripsOfFirstRun(deploy(t, withoutBegunSteps(store), step("charge", b.request)), "unrecorded-")
		if lookup != ordinary || ordinary != unrecorded {
			t.Errorf("got %d round trips with a lookup, %d with an ordinary step, and %d without recording it; want the same", lookup, ordinary, unrecorded)
		}

		s.order = "lookup-0"
		if got := fewestTrips(proxy, func(int) { s.status() }); got != 1 || s.status() != paid {
			t.Errorf("ResultOf took %d round trips, and returned %q; want 1 and %q", got, s.status(), paid)
		}
	})
}

func TestOnlyACallThatAnEarlierVersionRanScansRedis(t *testing.T) {
	t.Parallel()
	store, proxy := behindProxy(t, testenv.Redis)
	var scans atomic.Int64
	proxy.Handle(func(m faults.Message) faults.Fault {
		scans.Add(int64(bytes.Count(m.Data, []byte("\r\nSCAN\r\n"))))
		return faults.Pass
	})
	call := func(store driver.Driver, f function, order string) status {
		return statusOf(deploy(t, store, f).call(t.Context(), order))
	}

	for name, h := range histories {
		var got status
		for _, f := range h.runs {
			got = call(store, f, name)
		}
		if n := scans.Swap(0); n > 0 || got != h.want {
			t.Errorf("%s: got %q after %d scans, want %q without any", name, got, n, h.want)
		}
	}

	call(withoutBegunSteps(store), timedOutCharge, "earlier version")
	if got := call(store, step("check", withKey(errDeclined)), "earlier version"); got != unknown || scans.Load() == 0 {
		t.Errorf("after an earlier version's run, got %q after %d scans, want %q after some", got, scans.Load(), unknown)
	}
}
