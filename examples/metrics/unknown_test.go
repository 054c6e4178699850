package main

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
)

const (
	crashMinute  = 10
	settleMinute = 7 * 60
)

// crashThenSettle is traffic in which another process crashes during a payout, no client retries,
// and an operator settles the payout seven hours later.
func crashThenSettle(t *testing.T, s *shop, minute int) {
	t.Helper()
	switch minute {
	case crashMinute:
		_, err := s.payouts.Driver().Claim(t.Context(), driver.ClaimParams{
			Key: driver.Key{Scope: "payouts", ID: "po-1"}, Token: driver.Token{1}, Lease: 30 * time.Second, OnLapse: driver.Uncertain,
			Guarantee: driver.AtMostOnce, Retention: driver.RetainForever, Format: engine.RecordFormat,
		})
		noError(t, err)
	case settleMinute:
		noError(t, s.payouts.Resolve(t.Context(), "po-1", idem.NotRun()))
	}
}

func TestAlertForACrashedPayoutStaysOnUntilItIsSettled(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		timeline

		want []string
	}{
		"one process":          {timeline{}, []string{"IdemOutcomeUnsettled"}},
		"frequent deployments": {timeline{restartInterval: 7}, []string{"IdemOutcomeUnsettled"}},
		"counting fails":       {timeline{downFrom: 60, downFor: 180}, []string{"IdemOutcomeUnsettled", "IdemUnknownCountStale"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.length, c.traffic = settleMinute+30, crashThenSettle
			firing, summaries := c.evaluateAlerts(t)
			if got, want := summaries["IdemOutcomeUnsettled"], "payouts: unknown outcomes to settle: 1"; got != want {
				t.Errorf("got the summary %q, want %q", got, want)
			}
			if got := slices.Sorted(maps.Keys(firing)); !slices.Equal(got, c.want) {
				t.Fatalf("got the alerts %q, want %q", got, c.want)
			}

			wantOn(t, firing, "IdemOutcomeUnsettled", crashMinute+21, settleMinute)
			if last := slices.Max(firing["IdemOutcomeUnsettled"]); last > settleMinute+5 {
				t.Errorf("the alert fired until minute %d, want it to clear with the first count after minute %d", last, settleMinute)
			}
			if c.downFor > 0 {
				wantOn(t, firing, "IdemUnknownCountStale", c.downFrom+21, c.downFrom+c.downFor)
			}
		})
	}
}

// abandonCharges returns traffic in which three charges time out, and many more requests are refused
// before they reach the provider. No client retries, and an operator settles the charges seven hours
// later.
func abandonCharges(window time.Duration) func(*testing.T, *shop, int) {
	timeOut := func(ctx context.Context) error {
		attempt, _ := idem.FromContext(ctx)
		_ = attempt.StepKey("charge")
		return context.DeadlineExceeded
	}
	refuse := func(context.Context) error { return errors.New("too many requests") }

	return func(t *testing.T, s *shop, minute int) {
		t.Helper()
		switch minute {
		case 0:
			for i := range 3 {
				_ = idem.Do(t.Context(), "charge-"+strconv.Itoa(i), timeOut, idem.On(s.charges), idem.WithRerunWindow(window))
			}
			for i := range 100 {
				_ = idem.Do(t.Context(), "refused-"+strconv.Itoa(i), refuse, idem.On(s.charges), idem.WithRerunWindow(window))
			}
		case settleMinute:
			for u, err := range s.charges.Unknown(t.Context()) {
				noError(t, err)
				_, err = u.Resolve(t.Context(), idem.NotRun())
				noError(t, err)
			}
		}
	}
}

func TestAlertForAbandonedChargesSaysWhenTheyExpire(t *testing.T) {
	t.Parallel()
	const windowMinutes = 60
	firing, summaries := timeline{length: settleMinute + 30, traffic: abandonCharges(windowMinutes * time.Minute)}.evaluateAlerts(t)

	wantOn(t, firing, "IdemOutcomeUnsettled", windowMinutes+21, settleMinute)
	if minutes := firing["IdemOutcomeUnsettled"]; len(firing) != 1 || minutes[0] < windowMinutes || slices.Max(minutes) > settleMinute+5 {
		t.Errorf("got alerts in these minutes: %v, want one from the end of the window until the charges are settled", firing)
	}
	const want = "charges: unknown outcomes to settle: 3; the first expires in 29d 22h "
	if got := summaries["IdemOutcomeUnsettled"]; !strings.HasPrefix(got, want) {
		t.Errorf("got the summary %q, want it to begin with %q", got, want)
	}
}

func TestJobPanelsShowEachHandlersBacklog(t *testing.T) {
	t.Parallel()
	threeReceipts := func(t *testing.T, s *shop, minute int) {
		t.Helper()
		if minute < 3 {
			noError(t, s.receipt(t.Context(), strconv.Itoa(minute)))
		}
	}

	stuck := timeline{length: 10, downFor: 10, traffic: threeReceipts}
	for title, want := range map[string]string{"Waiting jobs": "3", "Oldest waiting job": "600"} {
		if got := stuck.panel(t, title); !slices.Equal(got, []string{want}) {
			t.Errorf("%s: got %q, want %s", title, got, want)
		}
	}
}

// panel returns the numbers that a panel shows at the end of the timeline.
func (tl timeline) panel(t *testing.T, title string) (numbers []string) {
	t.Helper()
	server := newProgram(t)
	for _, scrape := range tl.scrapes(t) {
		server.record(t, scrape)
	}
	for _, expr := range readDashboard(t)[title] {
		number := "hidden"
		for _, sample := range server.query(t, expr) {
			number = strconv.FormatFloat(sample.F, 'f', 0, 64)
		}
		numbers = append(numbers, number)
	}
	return numbers
}

func TestAttentionPanelCountsUnknownOutcomesThatNoOneRetries(t *testing.T) {
	t.Parallel()
	burst := func(t *testing.T, s *shop, minute int) {
		t.Helper()
		for i := 0; minute == 2 && i < 20; i++ { // all between two scrapes
			_ = idem.Do(t.Context(), strconv.Itoa(i), func(context.Context) error { return context.DeadlineExceeded }, idem.On(s.payouts))
		}
	}

	for name, c := range map[string]struct {
		timeline

		want []string // unsettled now, operations not counted, left unknown, and three other kinds of events
	}{
		"a healthy service": {timeline{length: 10, traffic: busy}, []string{"0", "hidden", "0", "0", "0", "0"}},
		"an outage":         {timeline{length: 10, traffic: burst}, []string{"20", "hidden", "20", "0", "0", "0"}},
		"counting fails":    {timeline{length: 10, traffic: burst, downFor: 10}, []string{"hidden", "1", "20", "0", "0", "0"}},
	} {
		if got := c.panel(t, "Needs attention"); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
