package conformance

import (
	"context"
	"slices"
	"time"

	"github.com/idem-go/idem/driver"
)

// An unfinished call never expires, so these stories pass durations that the driver has to ignore.
var ignoredSpans = []time.Duration{time.Minute, monthsLong}

var canGiveUp = needs{isResolver, declaresCorrect}

func crashWithInput(k *storyKey) { k.claim(k.withInput(k.takeOverClaim(formerLife))) }

func releaseUnfinished(k *storyKey) {
	crashWithInput(k)
	k.release(driver.ReleaseParams{Keep: formerLife, Unfinished: true})
}

func crashGuardedWithInput(k *storyKey) { k.claim(k.withInput(k.guardedClaim(formerLife))) }

// expectUnfinishedForever expects the key to stay unfinished until the horizon. It also checks
// partway there, because a driver may clean up its index while listing keys.
func (k *storyKey) expectUnfinishedForever() {
	k.expectFor(2*monthsLong, k.isUnfinished)
	k.expectFor(horizon, k.isUnfinished)
}

var unfinishedStories = slices.Concat(
	onEach(claimableKeys, story{name: "Claim with an input, and a crash", spans: ignoredSpans, write: func(k *storyKey, d time.Duration) {
		k.claim(k.withInput(k.takeOverClaim(d)))
		k.expectUnfinishedForever()
	}}),
	[]story{
		{name: "Renew and a crash", spans: ignoredSpans, before: crashWithInput, write: func(k *storyKey, d time.Duration) {
			k.renew(d)
			k.expectUnfinishedForever()
		}},
		{name: "a takeover without an input, and a crash", spans: ignoredSpans, before: crashWithInput, write: func(k *storyKey, d time.Duration) {
			k.claim(k.takeOverClaim(d))
			k.expectUnfinishedForever()
		}},
		{name: "a second Claim without an input, and a crash", spans: ignoredSpans, before: releaseUnfinished, write: func(k *storyKey, d time.Duration) {
			k.claim(k.takeOverClaim(d))
			k.expectUnfinishedForever()
		}},
		{name: "Release with Unfinished", spans: ignoredSpans, before: crashWithInput, write: func(k *storyKey, d time.Duration) {
			k.release(driver.ReleaseParams{Keep: d, Unfinished: true})
			k.expectUnfinishedForever()
		}},
		{name: "Release again, and calls without an effect", spans: ignoredSpans, before: releaseUnfinished, write: func(k *storyKey, d time.Duration) {
			k.release(driver.ReleaseParams{Keep: d, Unfinished: true})
			k.sendCallsWithoutEffect()
			k.expectUnfinishedForever()
		}},
		{
			name: "a takeover, and Release with NotBegun", needs: needs{declaresNotBegun}, spans: ignoredSpans, before: crashWithInput,
			write: func(k *storyKey, d time.Duration) {
				k.claim(k.takeOverClaim(d))
				k.release(driver.ReleaseParams{Keep: d, NotBegun: true})
				k.expectUnfinishedForever()
			},
		},
		{
			name: "Release with Unfinished and NotBegun", needs: needs{declaresNotBegun}, spans: ignoredSpans, before: crashWithInput,
			write: func(k *storyKey, d time.Duration) {
				k.release(driver.ReleaseParams{Keep: d, Unfinished: true, NotBegun: true})
				k.expectUnfinishedForever()
			},
		},
		{name: "Postpone after a crash", spans: ignoredSpans, before: crashWithInput, write: postponeStory},
		{name: "Postpone after Release", spans: ignoredSpans, before: releaseUnfinished, write: postponeStory},
		{
			name: "ResolveNotRun after a crash", needs: needs{declaresAtMostOnce, isResolver}, spans: ignoredSpans, before: crashGuardedWithInput,
			write: func(k *storyKey, d time.Duration) {
				k.resolve(driver.ResolveParams{Action: driver.ResolveNotRun, Retention: d})
				k.expectUnfinishedForever()
			},
		},
		{name: "ResolveGiveUp after Release", needs: canGiveUp, spans: ignoredSpans, before: releaseUnfinished, write: giveUpStory},
		{name: "ResolveGiveUp after a crash", needs: canGiveUp, spans: ignoredSpans, before: crashWithInput, write: giveUpStory},

		// An uncertain call is unfinished only until its retention ends.
		{name: "Claim with an input under AtMostOnce, and a crash", needs: needs{declaresAtMostOnce}, write: func(k *storyKey, d time.Duration) {
			k.claim(k.withInput(k.guardedClaim(d)))
			k.expectFor(plus(longDuration, d), k.isUnfinished)
		}},
		{name: "Complete with Unfinished", needs: needs{declaresAtMostOnce}, before: crashGuardedWithInput, write: func(k *storyKey, d time.Duration) {
			k.completeAsUncertain(driver.CompleteParams{Retention: d, Unfinished: true})
			k.expectFor(d, k.isUnfinished)
		}},
	},
)

func postponeStory(k *storyKey, d time.Duration) {
	r, _ := driver.As[driver.Resumer](k.writer.d)
	res, err := r.Postpone(k.writer.ctx, driver.PostponeParams{Key: k.key, Fence: k.won.Fence, For: d, Format: testFormat})
	if err != nil || !res.Postponed {
		k.writer.Fatalf("Postpone returned %v, %v; want true", res.Postponed, err)
	}
	k.expectUnfinishedForever()
}

// giveUpStory checks that an operator can still run a call with its input years after it was given
// up.
func giveUpStory(k *storyKey, _ time.Duration) {
	found, err := k.findUnfinished()
	if err != nil {
		k.writer.Fatal(err)
	}
	k.giveUp(found.State)

	k.expectFor(yearsLong, func() error {
		if err := k.isUncertain(); err != nil {
			return err
		}
		k.resolve(driver.ResolveParams{Action: driver.ResolveNotRun})
		return nil
	})
	k.expectFor(horizon, k.isUnfinished)
}

var jobStories = onEach(freeKeys, story{name: "Schedule", spans: ignoredSpans, write: func(k *storyKey, d time.Duration) {
	k.writer.inTransaction(k.writer.ctx, "around "+k.key.ID, func(ctx context.Context) error {
		k.writer.schedule(ctx, k.withInput(k.takeOverClaim(d)), driver.DecisionClaimed)
		return nil
	})
	k.expectUnfinishedForever()
}})
