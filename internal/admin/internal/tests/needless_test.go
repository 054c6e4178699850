package tests_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/protocol/steprecord"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// requestsOf returns the requests with the parameter type P that act sends to d.
func requestsOf[P any](t *testing.T, d *staged, act func(*admin.Store) error) (sent []P) {
	t.Helper()
	var mu sync.Mutex
	d.before = func(_ context.Context, params any) error {
		mu.Lock()
		defer mu.Unlock()
		if p, ok := params.(P); ok {
			sent = append(sent, p)
		}
		return nil
	}
	testenv.Must(t, act(admin.New(d, ignore)))
	return sent
}

func TestListOfDeadLettersReadsAgainOnlyWhatTheScanCannotShow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		plain, secret := stores.Memory(t), stores.Memory(t)
		for _, o := range []*outbox{newOutbox(t, plain), newOutbox(t, secret, encrypted(t))} {
			for id, err := range map[string]error{"short": errDeclined, "long": errLong, "sent": nil, "waiting": errBrokerDown} {
				o.call(id, err)
			}
		}

		for d, want := range map[fullStore][]driver.Key{
			plain:  {keyOfEvent("long")},
			secret: {engine.LastFailureKey(keyOfEvent("short")), engine.LastFailureKey(keyOfEvent("long"))},
		} {
			got := requestsOf[driver.InspectParams](t, &staged{fullStore: d}, func(s *admin.Store) error {
				return testenv.ErrorOf(s.DeadLetters(t.Context(), "events", "publish"))
			})
			isUnwanted := func(p driver.InspectParams) bool { return !slices.Contains(want, p.Key) }
			if len(got) != len(want) || slices.ContainsFunc(got, isUnwanted) {
				t.Errorf("read %v, want %v", got, want)
			}
		}
	})
}

func TestSearchForAnAbsentKeyScansTwiceOnlyIfTheFirstScanSparesADownload(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		abilities traits.Holder
		status    admin.Status
		want      int
	}{{serverFilters, "", 2}, {serverFilters, admin.Stuck, 1}, {traits.Holder{}, "", 1}} {
		got := requestsOf[driver.ListParams](t, &staged{fullStore: holding(t), Holder: c.abilities}, func(s *admin.Store) error {
			return testenv.ErrorOf(s.List(t.Context(), admin.ListParams{Key: "absent", Status: c.status, Scan: admin.ScanAll}))
		})
		if len(got) != c.want {
			t.Errorf("sent %+v, want %d scans", got, c.want)
		}
	}
}

func TestReviewSearchesForNoStepsIfTheCallIsRunningOrNoOneWouldSeeTheWarning(t *testing.T) {
	t.Parallel()
	running := func(s *saga) *saga { return s.do(pay).claimWithInput(rerunnable) }
	for name, c := range map[string]struct {
		stage    func(s *saga) *saga
		finding  admin.Finding
		audience admin.Audience
	}{
		"unattended":       {func(s *saga) *saga { return s.do(reserve, pay) }, admin.FoundNotRun(), admin.Unattended},
		"running, not run": {running, admin.FoundNotRun(), admin.Attended},
		"running, failed":  {running, admin.FoundFailure("declined").Unchecked(), admin.Unattended},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := c.stage(newSaga(t))
			r := s.record()
			got := requestsOf[any](t, &staged{fullStore: s.store}, func(tools *admin.Store) error {
				return testenv.ErrorOf(tools.Review(t.Context(), &r, c.finding, c.audience))
			})
			if len(got) != 0 {
				t.Errorf("%s: sent %+v, want no requests", name, got)
			}
		})
	}
}

func TestCheckOfStepKeysScansOnlyTheScopeThatItsCallsShare(t *testing.T) {
	t.Parallel()
	first, second := admin.Record{Stored: keyIn("payments", "1", "ann")}, admin.Record{Stored: keyIn("payments", "2", "ann")}
	scans := func(calls ...admin.Record) []driver.ListParams {
		return requestsOf[driver.ListParams](t, &staged{fullStore: holding(t)}, func(s *admin.Store) error {
			return testenv.ErrorOf(s.CheckStepKeys(t.Context(), calls, []string{"pay"}))
		})
	}
	if got, want := scans(first, second), steprecord.Key(first.Stored, 0, "").Scope; len(got) != 1 || got[0].Scope != want {
		t.Errorf("sent %+v, want one scan of the scope %q", got, want)
	}
	if got := scans(); len(got) != 0 {
		t.Errorf("sent %+v, want no scan without a call", got)
	}
}
