package main

import (
	"context"
	"maps"
	"slices"
	"strconv"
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
			firing := c.firingMinutes(t)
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

// attentionPanel returns the numbers that the "Needs attention" panel shows at the end of the
// timeline.
func (tl timeline) attentionPanel(t *testing.T) (numbers []string) {
	t.Helper()
	server := newProgram(t)
	for _, scrape := range tl.scrapes(t) {
		server.record(t, scrape)
	}
	for _, expr := range readDashboard(t)["Needs attention"] {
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
		if got := c.attentionPanel(t); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
