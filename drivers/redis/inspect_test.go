package idemredis_test

import (
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/testenv"
)

func (b *testStore) mustInspect(p driver.InspectParams) driver.InspectResult {
	b.t.Helper()
	res, err := b.Inspect(b.t.Context(), p)
	testenv.Must(b.t, err)
	return res
}

func TestInspectShowsOnlyWhatAppliesToTheState(t *testing.T) {
	t.Parallel()
	type shown struct {
		state                                     driver.State
		unfinished, input, outcome, hasEnd, isDue bool
	}
	claim := func(b *testStore, p driver.ClaimParams) { b.mustClaim(p, driver.DecisionClaimed) }
	abandon := func(b *testStore, p driver.ClaimParams) {
		p.Lease = time.Microsecond
		claim(b, p)
	}
	complete := func(b *testStore, p driver.ClaimParams) { b.claimAndFinish(p, driver.StateCompleted, time.Hour) }
	giveUp := func(b *testStore, p driver.ClaimParams) { b.claimAndFinish(p, driver.StateUncertain, time.Hour) }
	release := func(b *testStore, p driver.ClaimParams) { b.releaseUnfinished(p) }
	releaseWithoutEntry := func(b *testStore, p driver.ClaimParams) {
		b.releaseUnfinished(p)
		b.clearIndex(unfinishedIndex)
	}
	releaseForGood := func(b *testStore, p driver.ClaimParams) {
		claim(b, p)
		testenv.Must(t, testenv.ErrorOf(b.Release(t.Context(), driver.ReleaseParams{Key: p.Key, Token: p.Token})))
	}

	server := dial(t, standalone(t))
	for name, c := range map[string]struct {
		prepare func(*testStore, driver.ClaimParams)
		age     time.Duration
		want    shown
	}{
		"running":                    {claim, 0, shown{state: driver.StateClaimed}},
		"abandoned":                  {abandon, 0, shown{state: driver.StateClaimed, unfinished: true, input: true, isDue: true}},
		"waiting":                    {release, 0, shown{state: driver.StateReleased, unfinished: true, input: true, isDue: true}},
		"waiting without an entry":   {releaseWithoutEntry, 0, shown{state: driver.StateReleased, unfinished: true, input: true}},
		"released":                   {releaseForGood, 0, shown{state: driver.StateReleased}},
		"completed":                  {complete, 0, shown{state: driver.StateCompleted, outcome: true, hasEnd: true}},
		"an expired outcome":         {complete, 2 * time.Hour, shown{state: driver.StateExpired, hasEnd: true}},
		"an expired tombstone":       {complete, 48 * time.Hour, shown{}},
		"unknown":                    {giveUp, 0, shown{state: driver.StateUncertain, input: true, hasEnd: true}},
		"an expired unknown outcome": {giveUp, 2 * time.Hour, shown{state: driver.StateExpired, hasEnd: true}},
	} {
		b, p := setupOn(t, server), withInput(claimOf("pay-1"))
		p.Lease = time.Hour
		c.prepare(b, p)
		b.age(p.Key, c.age)

		res := b.mustInspect(driver.InspectParams{Key: p.Key, Unfinished: true})
		r := res.Record
		got := shown{r.State, r.Unfinished, len(res.Input) > 0, len(r.Outcome) > 0, !r.CompletedAt.IsZero(), !res.DueAt.IsZero()}
		if got != c.want || res.Found != (c.want.state != 0) {
			t.Errorf("%s: got %+v and found=%t, want %+v", name, got, res.Found, c.want)
		}
		if input := b.mustInspect(driver.InspectParams{Key: p.Key}).Input; len(input) > 0 {
			t.Errorf("%s: got the input %q without asking for it", name, input)
		}
	}
}

func TestReplyWithoutARecordIsNotShownAsOne(t *testing.T) {
	t.Parallel()
	client := &scriptedClient{replies: map[string]idemredis.Reply{"EVALSHA": {Value: []any{int64(driver.StateCompleted)}}}}
	if res := client.newStore(t).mustInspect(driver.InspectParams{Key: key("pay-1")}); res.Found {
		t.Errorf("got %+v, want no record", res.Record)
	}
}

func TestOnlyAGrantedClaimReportsATakeoverAndKeptSteps(t *testing.T) {
	t.Parallel()
	b := setup(t)
	keepingSteps := func() driver.ClaimParams {
		p := claimOf("pay-1")
		p.KeepSteps = true
		return p
	}
	b.releaseUnfinished(keepingSteps())
	for _, decision := range []driver.Decision{driver.DecisionClaimed, driver.DecisionInFlight} {
		res, want := b.mustClaim(keepingSteps(), decision), decision == driver.DecisionClaimed
		if res.TookOver != want || res.StepsKept != want {
			t.Errorf("%v: got TookOver=%t and StepsKept=%t, want %t", decision, res.TookOver, res.StepsKept, want)
		}
	}
}

// The function may have run again since an operator found that it hadn't.
func TestResolvedKeyIsNoLongerReportedAsSuchAfterAnotherClaim(t *testing.T) {
	t.Parallel()
	b, p := setup(t), withInput(claimOf("pay-1"))
	b.mustResolve(p.Key, b.claimAndFinish(p, driver.StateUncertain, time.Hour), driver.ResolveNotRun)
	look := driver.InspectParams{Key: p.Key, Unfinished: true}
	before := b.mustInspect(look)

	b.mustClaim(claimOf("pay-1"), driver.DecisionClaimed)
	b.age(p.Key, time.Hour)
	if after := b.mustInspect(look); !before.Resolved || after.Resolved || !after.Record.Unfinished {
		t.Errorf("got Resolved=%t and then %+v, want true and then an unresolved, unfinished key", before.Resolved, after)
	}
}
