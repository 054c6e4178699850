package conformance

import (
	"context"
	"slices"
	"time"

	"github.com/idem-go/idem/driver"
)

// These cases check that no record is deleted early. They follow the contract, with one story for
// each call that sets or changes when a record may be deleted. timeline.go explains how stories are
// played.
var lastingCases = []testCase{
	{
		"lasting/leases",
		"A lease set by Claim or Renew blocks other claims for its full length, whether that's minutes or years, even if Purge runs.",
		needs{declaresLeases, harnessCanAdvanceClock}, playStories(leaseStories),
	},
	{
		"lasting/crashed-calls",
		"After an AtLeastOnce owner crashes, the key keeps its Generation for the sum of the last claim's Lease, Retention, and " +
			"Tombstone, and for at least FenceMemory after the lease ends.",
		needs{declaresAtLeastOnce, harnessCanAdvanceClock}, playStories(crashStories),
	},
	{
		"lasting/released-keys",
		"A released key keeps its Generation for the Keep passed to Release or the Retention passed with ResolveNotRun, even if that's " +
			"decades, and for at least FenceMemory.",
		needs{declaresLeases, harnessCanAdvanceClock}, playStories(releaseStories),
	},
	{
		"lasting/outcomes",
		"An outcome stored by Complete is replayed for its full retention period, whether that's minutes or decades, even if the key's " +
			"earlier record was due to expire sooner.",
		needs{declaresLeases, harnessCanAdvanceClock}, playStories(outcomeStories),
	},
	{
		"lasting/resolved-outcomes",
		"An outcome stored by ResolveCompleted or extended by ResolveRetain is replayed for its full retention period, " +
			"whether that's minutes or decades.",
		needs{declaresLeases, isResolver, harnessCanAdvanceClock}, playStories(resolvedOutcomeStories),
	},
	{
		"lasting/committed-outcomes",
		"After Transact commits an outcome, claims replay it for its full retention period and then return DecisionExpired for any " +
			"Tombstone period, even if the key's earlier record was due to expire sooner.",
		needs{declaresExactlyOnce, harnessCanAdvanceClock}, playStories(transactionStories),
	},
	{
		"lasting/unknown-outcomes",
		"Claim returns DecisionUncertain for the full retention period after an AtMostOnce lease expires or Complete stores " +
			"StateUncertain, and indefinitely after ResolveGiveUp.",
		needs{declaresAtMostOnce, harnessCanAdvanceClock}, playStories(uncertaintyStories),
	},
	{
		"lasting/tombstones",
		"Once a completed or uncertain record's retention ends, claims return DecisionExpired for the whole Tombstone period set by " +
			"Claim, Complete, or Resolve, whether that's minutes or decades.",
		needs{declaresLeases, declaresTombstone, harnessCanAdvanceClock}, playStories(tombstoneStories),
	},
	{
		"lasting/unfinished-calls",
		"Once Unfinished lists a key, the key stays listed with its Input and refuses other fingerprints for decades if no one resumes " +
			"it, except that an uncertain key lasts only for its retention period.",
		needs{declaresAtLeastOnce, isResumer, harnessCanAdvanceClock}, playStories(unfinishedStories),
	},
	{
		"lasting/jobs",
		"If a key stored by Schedule never runs, Unfinished still lists it with its Input decades later, and claims with a different " +
			"fingerprint are refused, even if the key's earlier record was due to expire.",
		needs{declaresExactlyOnce, declaresAtLeastOnce, isResumer, isScheduler, harnessCanAdvanceClock}, playStories(jobStories),
	},
	{
		"lasting/steps",
		"A step stored with CompleteParams.Step is replayed for its retention period, and for as long as its parent key stays claimed, " +
			"released, or uncertain, during which Steps lists it and the parent refuses other fingerprints.",
		needs{declaresAtLeastOnce, isStepKeeper, harnessCanAdvanceClock}, playStories(stepStories),
	},
}

// renewedLease is longer than FenceMemory, so a deletion time that ignores the renewal is too
// early.
const renewedLease = 2 * time.Hour

// The functions below set up a key as the first part of a story.

func claimBriefly(k *storyKey) { k.claim(k.briefClaim()) }

func crashGuarded(k *storyKey) { k.claim(k.guardedClaim(formerLife)) }

func releaseBriefly(k *storyKey) {
	claimBriefly(k)
	k.release(driver.ReleaseParams{Keep: formerLife})
}

func endAsUncertain(k *storyKey) {
	crashGuarded(k)
	k.completeAsUncertain(driver.CompleteParams{Retention: formerLife})
}

// completeBriefly adds a tombstone if it can, so that the driver plans to erase the outcome.
func completeBriefly(k *storyKey) {
	claimBriefly(k)
	k.complete(formerLife, k.briefTombstone())
}

func (k *storyKey) briefTombstone() time.Duration {
	if declaresTombstone.isMet(k.writer) {
		return time.Minute
	}
	return 0
}

// freeKeys lists the ways a key can become available to any claim. All but the first two leave a
// record with an early deletion time, which the next claim has to replace.
var freeKeys = []story{
	{name: "a new key"},
	{name: "another new key"}, // neighbors use opposite handles, so the most common write is tried on both with each duration
	{name: "a released key", needs: needs{declaresLeases}, before: releaseBriefly},
	{name: "a key whose owner crashed", needs: needs{declaresAtLeastOnce}, before: claimBriefly},
	{name: "a key whose outcome expired", needs: needs{declaresLeases}, before: func(k *storyKey) {
		claimBriefly(k)
		k.complete(time.Minute, k.briefTombstone())
	}},
	{name: "a forgotten key", needs: needs{declaresLeases, isResolver}, before: func(k *storyKey) {
		completeBriefly(k)
		k.resolve(driver.ResolveParams{Action: driver.ResolveForget})
	}},
	{name: "a key that was resolved as not run", needs: needs{declaresAtMostOnce, isResolver}, before: func(k *storyKey) {
		endAsUncertain(k)
		k.resolve(driver.ResolveParams{Action: driver.ResolveNotRun, Retention: formerLife})
	}},
}

// claimableKeys extends freeKeys with the keys that only some claims may take over.
var claimableKeys = slices.Concat(freeKeys, []story{
	{name: "an uncertain key", needs: needs{declaresAtMostOnce, declaresReconcile}, before: func(k *storyKey) {
		crashGuarded(k)
		k.over = k.won.Fence
	}},
	{name: "an unfinished key", needs: needs{declaresAtLeastOnce, isResumer}, before: releaseUnfinished},
})

// resolvableKey pairs a story's first part with the ResolveParams.From that matches the record it
// leaves.
type resolvableKey struct {
	story
	from driver.State
}

var (
	uncertainKeys = []resolvableKey{
		{story{name: "an unknown outcome", needs: needs{declaresAtMostOnce}, before: endAsUncertain}, 0},
		{story{name: "a crash under AtMostOnce", needs: needs{declaresAtMostOnce}, before: crashGuarded}, 0},
	}
	keysWithoutOutcome = slices.Concat(uncertainKeys, []resolvableKey{
		{story{name: "a release", needs: needs{declaresCorrect}, before: releaseBriefly}, driver.StateReleased},
		{story{name: "a crash under AtLeastOnce", needs: needs{declaresCorrect, declaresAtLeastOnce}, before: claimBriefly}, driver.StateClaimed},
	})
	resolvableKeys = slices.Concat(keysWithoutOutcome, []resolvableKey{
		{story{name: "an outcome", needs: needs{declaresCorrect}, before: completeBriefly}, driver.StateCompleted},
	})
)

// onEach combines each of the first parts with then, which supplies the rest of the story.
func onEach(firstParts []story, then story) []story {
	stories := make([]story, len(firstParts))
	for i, first := range firstParts {
		stories[i] = then
		stories[i].name = then.name + ", on " + first.name
		stories[i].needs = slices.Concat(first.needs, then.needs)
		stories[i].before = first.before
	}
	return stories
}

// resolvingEach returns a story for each of the keys, in which write resolves it.
func resolvingEach(keys []resolvableKey, name string, write func(k *storyKey, from driver.State, d time.Duration)) []story {
	stories := make([]story, len(keys))
	for i, first := range keys {
		stories[i] = story{
			name: name + " after " + first.name, needs: slices.Concat(first.needs, needs{isResolver}), before: first.before,
			write: func(k *storyKey, d time.Duration) { write(k, first.from, d) },
		}
	}
	return stories
}

// onlyIf adds a need to each of the stories.
func onlyIf(n need, stories []story) []story {
	for i := range stories {
		stories[i].needs = append(slices.Clip(stories[i].needs), n)
	}
	return stories
}

var leaseStories = slices.Concat(
	onEach(claimableKeys, story{name: "Claim", spans: []time.Duration{minutesLong, yearsLong}, write: func(k *storyKey, d time.Duration) {
		k.claim(withLease(k.briefClaim(), d))
		k.expectFor(d, k.isInFlight)
	}}),
	[]story{
		{name: "Claim and Renew", write: func(k *storyKey, d time.Duration) {
			claimBriefly(k)
			k.renew(d)
			k.expectFor(d, k.isInFlight)
		}},
		{name: "Renew of an expired lease", before: claimBriefly, write: func(k *storyKey, d time.Duration) {
			k.renew(d)
			k.expectFor(d, k.isInFlight)
		}},
		{name: "Renew under AtMostOnce", needs: needs{declaresAtMostOnce}, before: crashGuarded, write: func(k *storyKey, d time.Duration) {
			k.renew(d)
			k.expectFor(d, k.isInFlight)
		}},
		{name: "Claim, a shorter Renew, and calls without an effect", write: func(k *storyKey, d time.Duration) {
			k.claim(withLease(k.briefClaim(), d))
			k.renew(longDuration)
			k.writer.wantGranted(k.owner)
			k.sendCallsWithoutEffect()
			k.expectFor(d, k.isInFlight)
		}},
	},
)

var crashStories = slices.Concat(
	onEach(claimableKeys, story{name: "Claim and a crash", write: func(k *storyKey, d time.Duration) {
		k.claim(k.takeOverClaim(d))
		k.expectFor(plus(longDuration, d), k.continuesGeneration)
	}}),
	onEach(claimableKeys, story{name: "Claim without a retention, and a crash", spans: []time.Duration{0}, write: func(k *storyKey, d time.Duration) {
		k.claim(withLease(k.takeOverClaim(d), renewedLease))
		k.expectFor(renewedLease+driver.FenceMemory, k.continuesGeneration)
	}}),
	[]story{
		{name: "Claim with a tombstone, and a crash", needs: needs{declaresTombstone}, write: func(k *storyKey, d time.Duration) {
			k.claim(withTombstone(k.takeOverClaim(formerLife), finite(d)))
			k.expectFor(plus(longDuration+formerLife, d), k.continuesGeneration)
		}},
		// The contract promises this claim's retention only "if nothing else happens to the
		// record", so after a renewal, it may still count from the end of the first lease. That's
		// why the engine adds the longest lease to the retention.
		{name: "Claim, Renew, and a crash", write: func(k *storyKey, d time.Duration) {
			k.claim(k.takeOverClaim(d))
			k.renew(renewedLease)
			k.expectFor(max(plus(longDuration, d), renewedLease+driver.FenceMemory), k.continuesGeneration)
		}},
	},
)

// keepSpans extends lifeSpans with a Keep that's shorter than FenceMemory.
var keepSpans = append([]time.Duration{0}, lifeSpans...)

var releaseStories = slices.Concat(
	[]story{
		{name: "Release", spans: keepSpans, before: claimBriefly, write: func(k *storyKey, d time.Duration) {
			k.release(driver.ReleaseParams{Keep: d})
			k.expectFor(max(d, driver.FenceMemory), k.continuesGeneration)
		}},
		{name: "a second Claim and Release", spans: keepSpans, before: releaseBriefly, write: func(k *storyKey, d time.Duration) {
			claimBriefly(k)
			k.release(driver.ReleaseParams{Keep: d})
			k.expectFor(max(d, driver.FenceMemory), k.continuesGeneration)
		}},
		{name: "Release twice, and calls without an effect", before: claimBriefly, write: func(k *storyKey, d time.Duration) {
			k.release(driver.ReleaseParams{Keep: d})
			k.release(driver.ReleaseParams{Keep: d})
			k.sendCallsWithoutEffect()
			k.expectFor(d, k.continuesGeneration)
		}},
		{name: "Release with NotBegun", needs: needs{declaresNotBegun}, before: releaseBriefly, write: func(k *storyKey, d time.Duration) {
			claimBriefly(k)
			k.release(driver.ReleaseParams{Keep: d, NotBegun: true})
			k.expectFor(d, k.continuesGeneration)
		}},
		{name: "Release with Unfinished, but without an input", before: claimBriefly, write: func(k *storyKey, d time.Duration) {
			k.release(driver.ReleaseParams{Keep: d, Unfinished: true})
			k.expectFor(d, k.continuesGeneration)
		}},
		{
			name: "Release that drops the input", needs: needs{declaresAtLeastOnce, isResumer}, spans: keepSpans, before: crashWithInput,
			write: func(k *storyKey, d time.Duration) {
				k.release(driver.ReleaseParams{Keep: d})
				k.expectFor(max(d, driver.FenceMemory), k.continuesGeneration)
			},
		},
		{
			name: "ResolveNotRun without a retention", needs: needs{declaresAtMostOnce, isResolver}, spans: []time.Duration{0}, before: endAsUncertain,
			write: func(k *storyKey, _ time.Duration) {
				k.resolve(driver.ResolveParams{Action: driver.ResolveNotRun})
				k.expectFor(driver.FenceMemory, k.continuesGeneration)
			},
		},
	},
	resolvingEach(resolvableKeys, "ResolveNotRun", func(k *storyKey, from driver.State, d time.Duration) {
		k.resolve(driver.ResolveParams{Action: driver.ResolveNotRun, From: from, Retention: d})
		k.expectFor(d, k.continuesGeneration)
	}),
)

var outcomeStories = slices.Concat(
	onEach(claimableKeys, story{name: "Claim and Complete", write: func(k *storyKey, d time.Duration) {
		claimBriefly(k)
		k.complete(d, 0)
		k.expectFor(d, k.hasOutcome)
	}}),
	[]story{
		// In the next two stories, the claim's deletion time is almost right, so a driver may be
		// tempted to keep it.
		{
			name:   "Complete after the lease, with the retention of the claim",
			before: func(k *storyKey) { k.claim(withRetention(k.briefClaim(), k.span)) },
			write: func(k *storyKey, d time.Duration) {
				k.complete(d, 0)
				k.expectFor(d, k.hasOutcome)
			},
		},
		{name: "Complete with a slightly longer retention than the claim", write: func(k *storyKey, d time.Duration) {
			k.claim(withRetention(k.briefClaim(), d-d/16))
			k.complete(d, 0)
			k.expectFor(d, k.hasOutcome)
		}},
		{name: "Renew and Complete", before: claimBriefly, write: func(k *storyKey, d time.Duration) {
			k.renew(formerLife)
			k.complete(d, 0)
			k.expectFor(d, k.hasOutcome)
		}},
		{name: "Complete twice, and calls without an effect", before: claimBriefly, write: func(k *storyKey, d time.Duration) {
			k.complete(d, 0)
			k.writer.complete(completeParams(k.owner))
			k.writer.wantDecision(driver.DecisionCompleted, k.owner)
			k.writer.wantErrLost(k.owner, "Renew", "Release")
			k.sendCallsWithoutEffect()
			k.expectFor(d, k.hasOutcome)
		}},
		{name: "Complete", spans: []time.Duration{century, day}, before: claimBriefly, write: func(k *storyKey, d time.Duration) {
			k.complete(d, 0)
			k.expectFor(d, k.hasOutcome)
		}},
	},
)

func withRetention(p driver.ClaimParams, d time.Duration) driver.ClaimParams {
	p.Retention = finite(d)
	return p
}

var resolvedOutcomeStories = slices.Concat(
	resolvingEach(resolvableKeys, "ResolveCompleted", func(k *storyKey, from driver.State, d time.Duration) {
		k.resolve(driver.ResolveParams{Action: driver.ResolveCompleted, From: from, Retention: d})
		k.expectFor(d, k.hasOutcome)
	}),
	[]story{
		{
			name: "ResolveCompleted of an unfinished call", needs: needs{declaresAtLeastOnce, isResumer, declaresCorrect}, before: releaseUnfinished,
			write: func(k *storyKey, d time.Duration) {
				k.resolve(driver.ResolveParams{Action: driver.ResolveCompleted, From: driver.StateReleased, Retention: d})
				k.expectFor(d, k.hasOutcome)
			},
		},
		{name: "ResolveRetain", before: completeBriefly, write: func(k *storyKey, d time.Duration) {
			k.resolve(driver.ResolveParams{Action: driver.ResolveRetain, Retention: d})
			k.expectFor(d, k.hasOutcome)
		}},
		{name: "Complete and a shorter ResolveRetain", before: claimBriefly, write: func(k *storyKey, d time.Duration) {
			k.complete(d, 0)
			k.resolve(driver.ResolveParams{Action: driver.ResolveRetain, Retention: formerLife})
			k.expectFor(d, k.hasOutcome)
		}},
		{
			name: "ResolveRetain with the retention of the outcome",
			before: func(k *storyKey) {
				claimBriefly(k)
				k.complete(k.span, 0)
			},
			write: func(k *storyKey, d time.Duration) {
				k.resolve(driver.ResolveParams{Action: driver.ResolveRetain, Retention: d})
				k.expectFor(d, k.hasOutcome)
			},
		},
	},
)

var transactionStories = slices.Concat(
	onEach(freeKeys, story{name: "Transact", write: func(k *storyKey, d time.Duration) {
		k.transact(k.writer.ctx, d, 0)
		k.expectFor(d, k.hasOutcome)
	}}),
	[]story{
		{name: "Transact with a tombstone", needs: needs{declaresTombstone}, write: func(k *storyKey, d time.Duration) {
			k.transact(k.writer.ctx, minutesLong, d)
			k.expectFor(minutesLong, k.hasOutcome)
			k.expectFor(plus(minutesLong, d), k.hasTombstone)
		}},
		{name: "Transact inside another transaction", write: func(k *storyKey, d time.Duration) {
			k.writer.inTransaction(k.writer.ctx, "around "+k.key.ID, func(ctx context.Context) error {
				k.transact(ctx, d, 0)
				return nil
			})
			k.expectFor(d, k.hasOutcome)
		}},
	},
)

var uncertaintyStories = slices.Concat(
	onEach(claimableKeys, story{name: "Claim and a crash", write: func(k *storyKey, d time.Duration) {
		k.claim(withLease(k.guardedClaim(d), formerLife))
		k.expectFor(plus(formerLife, d), k.isUncertain)
	}}),
	[]story{
		{name: "Claim, Renew, and a crash", write: func(k *storyKey, d time.Duration) {
			k.claim(k.guardedClaim(d))
			k.renew(renewedLease)
			k.expectFor(plus(renewedLease, d), k.isUncertain)
		}},
		{
			name:   "Renew of an expired lease, and a crash",
			before: func(k *storyKey) { k.claim(k.guardedClaim(k.span)) },
			write: func(k *storyKey, d time.Duration) {
				k.renew(renewedLease)
				k.expectFor(plus(renewedLease, d), k.isUncertain)
			},
		},
		{name: "Claim twice, calls without an effect, and a crash", write: func(k *storyKey, d time.Duration) {
			k.claim(k.guardedClaim(d))
			k.writer.wantGranted(k.owner)
			k.sendCallsWithoutEffect()
			k.expectFor(plus(longDuration, d), k.isUncertain)
		}},
		{name: "Complete to Uncertain", before: claimBriefly, write: func(k *storyKey, d time.Duration) {
			k.completeAsUncertain(driver.CompleteParams{Retention: d})
			k.expectFor(d, k.isUncertain)
		}},
		{name: "Complete to Uncertain twice, and calls without an effect", before: crashGuarded, write: func(k *storyKey, d time.Duration) {
			k.completeAsUncertain(driver.CompleteParams{Retention: d})
			k.completeAsUncertain(driver.CompleteParams{Retention: formerLife})
			k.sendCallsWithoutEffect()
			k.expectFor(d, k.isUncertain)
		}},
		{name: "Complete to Uncertain with NotBegun", needs: needs{declaresNotBegun}, before: crashGuarded, write: func(k *storyKey, d time.Duration) {
			k.completeAsUncertain(driver.CompleteParams{Retention: d, NotBegun: true})
			k.expectFor(d, k.isUncertain)
		}},
	},
	onlyIf(declaresCorrect, resolvingEach(keysWithoutOutcome, "ResolveGiveUp", func(k *storyKey, from driver.State, d time.Duration) {
		k.giveUp(from)
		k.expectFor(d, k.isUncertain)
	})),
)

// giveUp applies ResolveGiveUp to a record in the given state, where 0 stands for StateUncertain.
func (k *storyKey) giveUp(from driver.State) {
	if from == 0 {
		from = driver.StateUncertain
	}
	k.resolve(driver.ResolveParams{Action: driver.ResolveGiveUp, From: from})
}

var tombstoneStories = slices.Concat(
	onEach(freeKeys[:3], story{name: "Complete with a tombstone", write: func(k *storyKey, d time.Duration) {
		claimBriefly(k)
		k.complete(minutesLong, d)
		k.expectFor(minutesLong, k.hasOutcome)
		k.expectFor(plus(minutesLong, d), k.hasTombstone)
	}}),
	onEach(freeKeys[:3], story{name: "Claim with a tombstone, and a crash", needs: needs{declaresAtMostOnce}, write: func(k *storyKey, d time.Duration) {
		k.claim(withTombstone(k.guardedClaim(minutesLong), d))
		k.expectFor(longDuration+minutesLong, k.isUncertain)
		k.expectFor(plus(longDuration+minutesLong, d), k.hasTombstone)
	}}),
	resolvingEach(resolvableKeys, "ResolveCompleted with a tombstone", func(k *storyKey, from driver.State, d time.Duration) {
		k.resolve(driver.ResolveParams{Action: driver.ResolveCompleted, From: from, Retention: minutesLong, Tombstone: d})
		k.expectFor(minutesLong, k.hasOutcome)
		k.expectFor(plus(minutesLong, d), k.hasTombstone)
	}),
	[]story{
		{name: "Complete with a short tombstone", before: claimBriefly, write: func(k *storyKey, d time.Duration) {
			k.complete(d, minutesLong)
			k.expectFor(d, k.hasOutcome)
			if d < horizon {
				k.expectFor(d+minutesLong, k.hasTombstone)
			}
		}},
		{name: "Complete to Uncertain with a tombstone", needs: needs{declaresAtMostOnce}, before: crashGuarded, write: func(k *storyKey, d time.Duration) {
			k.completeAsUncertain(driver.CompleteParams{Retention: minutesLong, Tombstone: d})
			k.expectFor(minutesLong, k.isUncertain)
			k.expectFor(plus(minutesLong, d), k.hasTombstone)
		}},
		{name: "Claim with a tombstone, Renew, and a crash", needs: needs{declaresAtMostOnce}, write: func(k *storyKey, d time.Duration) {
			k.claim(withTombstone(k.guardedClaim(minutesLong), d))
			k.renew(renewedLease)
			k.expectFor(plus(renewedLease+minutesLong, d), k.hasTombstone)
		}},
		{name: "Complete with a tombstone, and ResolveRetain", needs: needs{isResolver}, before: claimBriefly, write: func(k *storyKey, d time.Duration) {
			k.complete(formerLife, d)
			k.resolve(driver.ResolveParams{Action: driver.ResolveRetain, Retention: minutesLong})
			k.expectFor(minutesLong, k.hasOutcome)
			k.expectFor(plus(formerLife, d), k.hasTombstone)
		}},
		{
			name: "ResolveErase", needs: needs{isResolver, declaresErase},
			before: func(k *storyKey) {
				claimBriefly(k)
				k.complete(time.Minute, k.span)
			},
			write: func(k *storyKey, d time.Duration) {
				k.resolve(driver.ResolveParams{Action: driver.ResolveErase})
				k.expectFor(d-(k.writtenAt-k.beganAt), k.hasTombstone)
			},
		},
	},
)
