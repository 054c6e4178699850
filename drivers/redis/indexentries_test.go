package idemredis_test

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/testenv"
)

// These are the names of a store's indexes, without its prefix or the shard.
const (
	eraseIndex      = "~erase:"
	reviewIndex     = "~review:"
	unfinishedIndex = "~unfinished:payments:"
)

// inShards runs Lua code for each shard of an index, and returns what the code added to found.
func (b *testStore) inShards(index, code string) (found []int64) {
	b.t.Helper()
	script := `local found = {} for n = 0, 15 do local shard = ARGV[1] .. n ` + code + ` end return found`
	found, err := do(b.t, b.client, "EVAL", script, "0", b.prefix+index).AsIntSlice()
	testenv.Must(b.t, err)
	return found
}

// wantEntries checks how long it is until each of an index's entries is due, to the nearest minute.
func (b *testStore) wantEntries(what, index string, want ...time.Duration) {
	b.t.Helper()
	var got []time.Duration
	for _, seconds := range b.inShards(index, `for _, entry in ipairs(redis.call('ZRANGE', shard, 0, -1)) do
		table.insert(found, redis.call('ZSCORE', shard, entry) / 1e6 - redis.call('TIME')[1]) end`) {
		got = append(got, max(time.Duration(seconds)*time.Second, 0).Round(time.Minute))
	}
	if !slices.Equal(got, want) {
		b.t.Errorf("%s: the entries in %s are due in %v, want %v", what, index, got, want)
	}
}

// makeDue moves an index's entries back by a week.
func (b *testStore) makeDue(index string) {
	b.t.Helper()
	b.inShards(index, `for _, entry in ipairs(redis.call('ZRANGE', shard, 0, -1)) do redis.call('ZINCRBY', shard, -604800e6, entry) end`)
}

func (b *testStore) clearIndex(index string) {
	b.t.Helper()
	b.inShards(index, `redis.call('DEL', shard)`)
}

// finish ends a claim in the given state. Its record gets a tombstone of a day.
func (b *testStore) finish(p driver.ClaimParams, to driver.State, retention time.Duration) {
	b.t.Helper()
	completion := driver.CompleteParams{Key: p.Key, Token: p.Token, To: to, Retention: retention, Tombstone: 24 * time.Hour, Format: 1}
	if to == driver.StateCompleted {
		completion.Outcome = []byte("paid")
	}
	testenv.Must(b.t, testenv.ErrorOf(b.Complete(b.t.Context(), completion)))
}

// claimAndFinish returns the claim's fence.
func (b *testStore) claimAndFinish(p driver.ClaimParams, to driver.State, retention time.Duration) int64 {
	b.t.Helper()
	claim := b.mustClaim(p, driver.DecisionClaimed)
	b.finish(p, to, retention)
	return claim.Fence
}

func (b *testStore) mustResolve(k driver.Key, fence int64, action driver.ResolveAction) driver.ResolveResult {
	b.t.Helper()
	res, err := b.Resolve(b.t.Context(), driver.ResolveParams{
		Key: k, Fence: fence, Action: action, Outcome: []byte("paid"), Retention: time.Hour, Tombstone: time.Hour, Format: 1,
	})
	testenv.Must(b.t, err)
	return res
}

// inSameShard returns the claim of a key that shares its index shards with pay-1.
func inSameShard(scope string) driver.ClaimParams {
	p := claimOf("pay-1")
	p.Key.Scope = scope
	return p
}

func TestOnlyAnOutcomeThatExpiresIsScheduledForErasure(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.claimAndFinish(claimOf("kept forever"), driver.StateCompleted, driver.RetainForever)
	fence := b.claimAndFinish(atMostOnceOf("unknown"), driver.StateUncertain, time.Hour)
	b.mustResolve(key("unknown"), fence+1, driver.ResolveCompleted) // refused
	b.mustResolve(key("unknown"), fence, driver.ResolveNotRun)
	b.wantEntries("without such an outcome", eraseIndex)

	b.claimAndFinish(claimOf("expires"), driver.StateCompleted, time.Hour)
	b.wantEntries("with one", eraseIndex, time.Hour)
}

func TestPurgeKeepsAnEntryOnlyWhileAnOutcomeMayStillExpire(t *testing.T) {
	t.Parallel()
	server := dial(t, standalone(t))
	for name, c := range map[string]struct {
		to        driver.State // of the key's next record
		retention time.Duration
		want      []time.Duration
	}{
		"no record":               {},
		"a claim":                 {driver.StateClaimed, 0, []time.Duration{time.Minute}},
		"a later outcome":         {driver.StateCompleted, 2 * time.Hour, []time.Duration{2 * time.Hour}},
		"an outcome kept forever": {driver.StateCompleted, driver.RetainForever, nil},
		"an unknown outcome":      {driver.StateUncertain, 2 * time.Hour, nil},
	} {
		b, p := setupOn(t, server), claimOf("pay-1")
		b.claimAndFinish(p, driver.StateCompleted, time.Hour)
		do(t, server, "DEL", b.physical(p.Key))
		if c.to != 0 {
			b.mustClaim(p, driver.DecisionClaimed) // with the same token, and so the same entry
		}
		if c.retention != 0 {
			b.finish(p, c.to, c.retention)
		}

		b.makeDue(eraseIndex)
		if res, err := b.Purge(t.Context(), driver.PurgeParams{Limit: 10}); err != nil || res.Erased != 0 {
			t.Errorf("%s: got %+v and %v, want nothing erased", name, res, err)
		}
		b.wantEntries(name, eraseIndex, c.want...)
	}
}

func TestPurgeLooksPastAStaleEntry(t *testing.T) {
	t.Parallel()
	b, stale, expired := setup(t), inSameShard("stale"), inSameShard("expired")
	b.claimAndFinish(stale, driver.StateCompleted, time.Hour)
	b.claimAndFinish(expired, driver.StateCompleted, 2*time.Hour)
	do(t, b.client, "DEL", b.physical(stale.Key))
	b.age(expired.Key, 3*time.Hour)
	b.makeDue(eraseIndex)

	if res, err := b.Purge(t.Context(), driver.PurgeParams{Limit: 1}); err != nil || res.Erased != 1 {
		t.Errorf("got %+v and %v, want one erased outcome", res, err)
	}
}

func TestCompletionErasesAnExpiredOutcome(t *testing.T) {
	t.Parallel()
	b, expired := setup(t), inSameShard("expired")
	b.claimAndFinish(expired, driver.StateCompleted, time.Hour)
	b.age(expired.Key, 2*time.Hour)
	b.makeDue(eraseIndex)

	b.claimAndFinish(inSameShard("new"), driver.StateCompleted, time.Hour)
	if record := b.read(expired.Key); strings.Contains(string(record), "paid") {
		t.Errorf("the record still has its outcome: %q", record)
	}
}

func TestResolvedKeyLeavesTheIndexes(t *testing.T) {
	t.Parallel()
	server := dial(t, standalone(t))
	for _, action := range []driver.ResolveAction{driver.ResolveCompleted, driver.ResolveForget} {
		b, p := setupOn(t, server), withInput(atMostOnceOf("pay-1"))
		claim := b.claimWithStep(p)
		b.finish(p, driver.StateUncertain, time.Hour)
		b.mustResolve(p.Key, claim.Fence, action)
		b.wantEntries(action.String(), unfinishedIndex)
		b.wantEntries(action.String(), reviewIndex)
	}
}

func TestForgottenKeyAppearsNowhereElse(t *testing.T) {
	t.Parallel()
	b, p := setup(t), claimOf("pay-1")
	claim := b.claimWithStep(p)
	b.finish(p, driver.StateCompleted, time.Hour)
	stepList := b.prefix + "~steps:" + strconv.FormatInt(claim.Generation, 10) + ":" + p.Key.String()

	for _, want := range []int64{1, 0} {
		if got, err := do(t, b.client, "EXISTS", stepList).AsInt64(); err != nil || got != want {
			t.Errorf("got %d lists of steps and %v, want %d", got, err, want)
		}
		b.mustResolve(p.Key, claim.Fence, driver.ResolveForget)
	}
	b.wantEntries("after forgetting", eraseIndex)
}

func TestRefusedClaimIndexesNoKeyThatIsRunningOrUnknown(t *testing.T) {
	t.Parallel()
	b, p := setup(t), withInput(atMostOnceOf("pay-1"))
	p.Lease = time.Hour
	b.mustClaim(p, driver.DecisionClaimed)
	b.clearIndex(unfinishedIndex)
	b.mustClaim(withInput(atMostOnceOf("pay-1")), driver.DecisionInFlight)
	b.age(p.Key, 2*time.Hour)
	b.mustClaim(withInput(atMostOnceOf("pay-1")), driver.DecisionUncertain)
	b.wantEntries("after both claims", unfinishedIndex)
}

func TestEntryOfAKeyThatNeedsNoResumingIsRemovedOrPostponed(t *testing.T) {
	t.Parallel()
	client := &scriptedClient{server: dial(t, standalone(t))}
	for to, want := range map[driver.State][]time.Duration{driver.StateCompleted: nil, driver.StateUncertain: {time.Hour}} {
		b, p := client.newStore(t), withInput(atMostOnceOf("pay-1"))
		b.mustClaim(p, driver.DecisionClaimed)
		client.refuse(unfinishedIndex, errRequestFailed)
		b.finish(p, to, time.Hour)
		client.intercept = nil

		b.makeDue(unfinishedIndex)
		if keys := b.unfinishedKeys(); len(keys) != 0 {
			t.Errorf("%v: got %+v, want no key", to, keys)
		}
		b.wantEntries(to.String(), unfinishedIndex, want...)
	}
}

// refuse fails every script whose key contains the text.
func (c *scriptedClient) refuse(text string, err error) {
	c.intercept = func(command idemredis.Command) *idemredis.Reply {
		if strings.Contains(command[command.Key()], text) {
			return &idemredis.Reply{Err: err}
		}
		return nil
	}
}

func TestUnfinishedSkipsDamagedEntriesAndKeepsToItsLimit(t *testing.T) {
	t.Parallel()
	b := setup(t)
	do(t, b.client, "ZADD", b.prefix+unfinishedIndex+"0", "1", "no key", "2", "x:"+key("no generation").String())
	want := []string{"a", "b", "c", "d"}
	for _, id := range want {
		b.releaseUnfinished(claimOf(id))
	}
	var got []string
	for _, k := range b.unfinishedKeys() {
		got = append(got, k.Key.ID)
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}

	do(t, b.client, "ZREMRANGEBYSCORE", b.prefix+unfinishedIndex+"0", "2", "2")
	if res, err := b.Unfinished(t.Context(), driver.UnfinishedParams{Scope: "payments", Limit: 2}); err != nil || len(res.Keys) != 2 {
		t.Errorf("got %d keys and %v, want 2", len(res.Keys), err)
	}
}

func TestStepExpiresByItselfIfItsListIsForbidden(t *testing.T) {
	t.Parallel()
	client := &scriptedClient{server: dial(t, standalone(t))}
	for _, message := range []string{"NOPERM no HSET", "ERR ACL failure in script", "ERR The user executing the script can't run this command"} {
		b, p := client.newStore(t), claimOf("pay-1")
		client.refuse("~steps:", errors.New(message))
		claim := b.claimWithStep(p)
		b.keeps(message, key("pay-1/charge"), time.Hour)

		b.mustComplete(p, "paid")
		if res := b.mustResolve(p.Key, claim.Fence, driver.ResolveForget); !res.Applied {
			t.Errorf("%s: the key was not forgotten", message)
		}
	}
}

func TestReviewExpiresTheStepsOfACompletedKeyOnceItCanReadIt(t *testing.T) {
	t.Parallel()
	client := &scriptedClient{server: dial(t, standalone(t))}
	b, p := client.newStore(t), claimOf("pay-1")
	b.claimWithStep(p)
	client.refuse("~steps:", errRequestFailed)
	b.mustComplete(p, "paid")
	b.makeDue(reviewIndex)

	other := inSameShard("refunds")
	generation := b.mustClaim(other, driver.DecisionClaimed).Generation
	finishOtherStep := func(id string) {
		step := b.claimStep(claimOf(id), generation)
		step.Step.Key = other.Key
		testenv.Must(t, testenv.ErrorOf(b.Complete(t.Context(), step)))
	}

	client.refuse(b.physical(p.Key), errRequestFailed)
	finishOtherStep("first")
	b.keeps("the step after a failed review", key("pay-1/charge"), 0)
	client.intercept = nil
	finishOtherStep("second")
	b.keeps("the step after the next review", key("pay-1/charge"), time.Hour)
}

func TestCallsSkipIndexesThatCannotListTheirKey(t *testing.T) {
	t.Parallel()
	client := &scriptedClient{server: dial(t, standalone(t))}
	for name, c := range map[string]struct {
		prepare func(*testStore, driver.ClaimParams) storeCall
		want    int
	}{
		"forgetting a plain key": {func(b *testStore, p driver.ClaimParams) storeCall {
			claim := b.mustClaim(p, driver.DecisionClaimed)
			b.mustComplete(p, "paid")
			return callWith((*idemredis.Store).Resolve, driver.ResolveParams{Key: p.Key, Fence: claim.Fence, Action: driver.ResolveForget, Format: 1})
		}, 3}, // the record, and then its two lists of steps
		"erasing a missing key": {func(_ *testStore, p driver.ClaimParams) storeCall {
			return callWith((*idemredis.Store).Resolve, driver.ResolveParams{Key: p.Key, Action: driver.ResolveErase, Format: 1})
		}, 1},
		"postponing an expired key": {func(b *testStore, p driver.ClaimParams) storeCall {
			p.OnLapse = driver.Uncertain
			b.mustClaim(withInput(p), driver.DecisionClaimed)
			b.age(p.Key, 2*time.Hour)
			return callWith((*idemredis.Store).Postpone, driver.PostponeParams{Key: p.Key, For: time.Hour, Format: 1})
		}, 1},
		"a search that finds a stale and a damaged entry": {func(b *testStore, p driver.ClaimParams) storeCall {
			b.releaseUnfinished(p)
			do(t, b.client, "DEL", b.physical(p.Key))
			do(t, b.client, "ZADD", b.prefix+unfinishedIndex+"0", "1", "no key")
			return callWith((*idemredis.Store).Unfinished, driver.UnfinishedParams{Scope: p.Key.Scope, Limit: 10})
		}, 16 + 2}, // each shard, the record, and the correction
	} {
		client.intercept = nil
		b := client.newStore(t)
		call := c.prepare(b, claimOf("pay-1"))
		got := client.count("EVALSHA")
		if err := call(t.Context(), b.Store); err != nil || *got != c.want {
			t.Errorf("%s: got %v after %d scripts, want %d", name, err, *got, c.want)
		}
	}
}

// count counts the commands with the given name from now on.
func (c *scriptedClient) count(name string) *int {
	var n int
	c.intercept = func(command idemredis.Command) *idemredis.Reply {
		if command[0] == name {
			n++
		}
		return nil
	}
	return &n
}
