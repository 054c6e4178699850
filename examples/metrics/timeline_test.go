package main

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/promql/promqltest"
	"github.com/prometheus/prometheus/rules"

	"github.com/idem-go/idem"
	idemmemory "github.com/idem-go/idem/drivers/memory"
)

// timeline describes hours in the life of a [shop]. All of its times are in minutes.
type timeline struct {
	length          int
	downFrom        int
	downFor         int
	restartInterval int // 0: the process never restarts
	lease           time.Duration
	traffic         func(t *testing.T, s *shop, minute int) // the requests at the start of each minute
}

// scrapes plays the timeline, and returns the metrics at the end of each minute.
func (tl timeline) scrapes(t *testing.T) (scrapes []model.Vector) {
	t.Helper()
	var opts []idem.OperationOption
	if tl.lease != 0 {
		opts = append(opts, idem.WithLeaseTTL(tl.lease))
	}

	synctest.Test(t, func(t *testing.T) {
		store, err := idemmemory.New()
		noError(t, err)
		var isDown atomic.Bool
		s := startShop(t, store, &isDown, opts...)
		var last model.Vector

		for minute := range tl.length {
			if tl.restartInterval > 0 && minute%tl.restartInterval == 0 {
				s.stop()
				s = startShop(t, store, &isDown, opts...)
			}
			isDown.Store(minute >= tl.downFrom && minute < tl.downFrom+tl.downFor)
			tl.traffic(t, s, minute)
			time.Sleep(time.Minute)
			synctest.Wait()

			last = withStaleMarkers(s.metrics.exported(t), last)
			scrapes = append(scrapes, last)
		}
		s.stop()
	})
	return scrapes
}

// firingMinutes evaluates the shipped rules once a minute with Prometheus's own code, and returns
// when each alert was firing.
func (tl timeline) firingMinutes(t *testing.T) map[string][]int {
	t.Helper()
	firing, _ := tl.evaluateAlerts(t)
	return firing
}

// evaluateAlerts is like firingMinutes, but also returns each alert's summary when it began to fire.
func (tl timeline) evaluateAlerts(t *testing.T) (firing map[string][]int, summaries map[string]string) {
	t.Helper()
	var alerts []*rules.AlertingRule
	for _, a := range readAlerts(t) {
		expr, err := parser.NewParser(parser.Options{}).ParseExpr(a.Expr)
		noError(t, err)
		none := labels.EmptyLabels()
		alerts = append(alerts, rules.NewAlertingRule(a.Alert, expr, time.Duration(a.For), time.Duration(a.KeepFiringFor),
			none, labels.FromMap(a.Annotations), none, "", true, slog.New(slog.DiscardHandler)))
	}

	server := newProgram(t)
	query := rules.EngineQueryFunc(promqltest.NewTestEngine(t, false, 5*time.Minute, 100_000), server.scraped)
	firing = map[string][]int{}
	summaries = map[string]string{}
	for _, scrape := range tl.scrapes(t) {
		server.record(t, scrape)
		for _, a := range alerts {
			_, err := a.Eval(t.Context(), 0, server.now(), query, nil, 0)
			noError(t, err)
			active := a.ActiveAlerts()
			if i := slices.IndexFunc(active, func(one *rules.Alert) bool { return one.State == rules.StateFiring }); i >= 0 {
				firing[a.Name()] = append(firing[a.Name()], server.minutes)
				summaries[a.Name()] = cmp.Or(summaries[a.Name()], active[i].Annotations.Get("summary"))
			}
		}
	}
	return firing, summaries
}

// busy sends every kind of request each minute, and each one twice.
func busy(t *testing.T, s *shop, minute int) {
	t.Helper()
	key := strconv.Itoa(minute)
	for range 2 {
		_, _ = s.order(t.Context(), key)
		noError(t, s.receipt(t.Context(), key))
		s.forward(t.Context(), key)
		noError(t, idem.Do(t.Context(), key, func(context.Context) error { return nil }, idem.On(s.payouts)))
	}
}

// oneOrder returns traffic in which a client sends one order, and retries it ten times a minute for
// the given number of minutes.
func oneOrder(retryMinutes int) func(*testing.T, *shop, int) {
	return func(t *testing.T, s *shop, minute int) {
		t.Helper()
		if minute == 0 {
			_, _ = s.order(t.Context(), "order-7")
		}
		for try := 0; minute < retryMinutes && try < 10; try++ {
			_, _ = s.order(t.Context(), "order-7")
		}
	}
}

func TestHealthyServiceFiresNoAlert(t *testing.T) {
	t.Parallel()
	for name, tl := range map[string]timeline{
		"a day with restarts":                    {length: 24 * 60, restartInterval: 50, traffic: busy},
		"a three-minute outage":                  {length: 120, downFrom: 20, downFor: 3, traffic: busy},
		"a restart during that outage":           {length: 120, downFrom: 20, downFor: 3, restartInterval: 21, traffic: busy},
		"a client that retries in that outage":   {length: 120, downFor: 3, traffic: oneOrder(3)},
		"a three-minute outage and a long lease": {length: 120, downFrom: 20, downFor: 3, lease: 15 * time.Minute, traffic: busy},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if firing := tl.firingMinutes(t); len(firing) > 0 {
				t.Errorf("got alerts in these minutes: %v, want none", firing)
			}
		})
	}
}

// wantOn checks that an alert begins by the minute from, stays on until the minute until, and ends
// within 75 minutes after that.
func wantOn(t *testing.T, firing map[string][]int, alert string, from, until int) {
	t.Helper()
	minutes := firing[alert]
	if len(minutes) == 0 {
		t.Fatalf("%s never fired, but these did: %q", alert, slices.Sorted(maps.Keys(firing)))
	}

	first, last := minutes[0], minutes[len(minutes)-1]
	t.Logf("%s fired from minute %d to %d", alert, first, last)
	if first > from || last < until || last > until+75 || len(minutes) != last-first+1 {
		t.Errorf("%s fired in %d of the minutes from %d to %d, want all from %d to %d", alert, len(minutes), first, last, from, until)
	}
}

const outageMinutes = 7 * 60

func TestAlertForAStuckOrderStaysOnUntilTheOrderCanFinish(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		timeline

		firesBy int
	}{
		"the default lease":            {timeline{traffic: oneOrder(0)}, 16},
		"frequent deployments":         {timeline{traffic: oneOrder(0), restartInterval: 50}, 16},
		"restarts just before retries": {timeline{traffic: oneOrder(0), restartInterval: 61}, 16},
		"restarts every 91 minutes":    {timeline{traffic: oneOrder(0), restartInterval: 91}, 16},
		"restarts every 7 minutes":     {timeline{traffic: oneOrder(0), restartInterval: 7}, 16},
		"a lease of 15 minutes":        {timeline{traffic: oneOrder(0), lease: 15 * time.Minute}, 25},
		"a client that gives up":       {timeline{traffic: oneOrder(1)}, 62},
		"a client that keeps retrying": {timeline{traffic: oneOrder(outageMinutes)}, 11},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.downFor, c.length = outageMinutes, outageMinutes+120
			wantOn(t, c.firingMinutes(t), "IdemCallStuck", c.firesBy, outageMinutes)
		})
	}
}

func TestAlertsForAStuckJobStayOnAcrossDeployments(t *testing.T) {
	t.Parallel()
	oneReceipt := func(t *testing.T, s *shop, minute int) {
		t.Helper()
		if minute == 0 {
			noError(t, s.receipt(t.Context(), "order-7"))
		}
	}

	firing := timeline{length: outageMinutes + 120, downFor: outageMinutes, restartInterval: 50, traffic: oneReceipt}.firingMinutes(t)
	wantOn(t, firing, "IdemRepeatedFailures", 20, outageMinutes)
	wantOn(t, firing, "IdemCallsWaiting", 16, outageMinutes)
}

func TestOutageBehindTheGatewayFiresAfterFiveMinutes(t *testing.T) {
	t.Parallel()
	forward := func(t *testing.T, s *shop, minute int) {
		t.Helper()
		s.forward(t.Context(), strconv.Itoa(minute))
	}

	// The first and the last of n failed requests are n-1 minutes apart.
	if firing := (timeline{length: 60, downFrom: 20, downFor: 4, traffic: forward}).firingMinutes(t); len(firing) > 0 {
		t.Errorf("after three minutes of failures, got alerts in these minutes: %v, want none", firing)
	}
	for _, downFor := range []int{6, 60} {
		firing := timeline{length: 120, downFrom: 20, downFor: downFor, traffic: forward}.firingMinutes(t)
		wantOn(t, firing, "IdemUpstreamUnreachable", 29, 20+downFor)
	}
}

func TestIsolatedFailuresBehindABusyGatewayFireNoAlert(t *testing.T) {
	t.Parallel()
	traffic := func(t *testing.T, s *shop, minute int) {
		t.Helper()
		for request := range 100 {
			s.isDown.Store(minute%3 == 0 && request == 0)
			s.forward(t.Context(), strconv.Itoa(100*minute+request))
		}
	}

	if firing := (timeline{length: 30, traffic: traffic}).firingMinutes(t); len(firing) > 0 {
		t.Errorf("got alerts in these minutes: %v, want none", firing)
	}
}
