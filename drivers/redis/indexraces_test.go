package idemredis_test

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/testenv"
)

// beforeIndexAction calls f once, just before the client sends the given action of index.lua.
func (c *scriptedClient) beforeIndexAction(action string, f func()) {
	c.intercept = func(command idemredis.Command) *idemredis.Reply {
		if slices.Contains(command, action) {
			c.intercept = nil
			f()
		}
		return nil
	}
}

func TestKeyThatBecomesUnfinishedWhileItsStaleEntryIsRemovedStaysIndexed(t *testing.T) {
	t.Parallel()
	client := &scriptedClient{server: dial(t, standalone(t))}
	h := client.newStore(t).historyOf(withInput(claimOf("pay-1")))
	h.claim()
	h.release(driver.ReleaseParams{}) // deletes the input, which makes the entry stale

	client.beforeIndexAction("remove", func() {
		h.claim()
		h.release(driver.ReleaseParams{Unfinished: true})
	})
	due := driver.UnfinishedParams{Scope: h.params.Key.Scope, Limit: 10}
	testenv.Must(t, testenv.ErrorOf(h.Unfinished(t.Context(), due)))
	if res, err := h.Unfinished(t.Context(), due); err != nil || len(res.Keys) != 1 {
		t.Errorf("got %+v and %v, want the key", res.Keys, err)
	}
}

func TestKeyThatFinishesWhileItIsPostponedLeavesTheIndex(t *testing.T) {
	t.Parallel()
	client := &scriptedClient{server: dial(t, standalone(t))}
	h := client.newStore(t).historyOf(withInput(claimOf("pay-1")))
	fence := h.claim().Fence
	h.release(driver.ReleaseParams{Unfinished: true})

	client.beforeIndexAction("after", func() {
		h.claim()
		h.mustComplete(h.params, "paid")
	})
	res, err := h.Postpone(t.Context(), driver.PostponeParams{Key: h.params.Key, Fence: fence, For: time.Hour, Format: 1})
	if err != nil || res.Postponed {
		t.Errorf("got %+v and %v, want no change", res, err)
	}
	h.wantEntries("after the key finished", unfinishedIndex)
}

func TestCountReportsTheOldestEntryOfAShardAlthoughOneIsDamaged(t *testing.T) {
	t.Parallel()
	b, p := setup(t), withInput(claimOf("pay-1"))
	claim := b.mustClaim(p, driver.DecisionClaimed)
	shards, err := do(t, b.client, "KEYS", b.prefix+"~unfinished:*").AsStrSlice()
	testenv.Must(t, err)
	if len(shards) != 1 {
		t.Fatalf("got the shards %q, want one", shards)
	}

	// An entry begins with its generation, which is also the time of its first claim.
	microsIn := func(d time.Duration) string { return strconv.FormatInt(claim.DecidedAt.Add(d).UnixMicro(), 10) }
	do(t, b.client, "ZADD", shards[0], microsIn(time.Hour), microsIn(-time.Hour)+":"+p.Key.String(), microsIn(2*time.Hour), "damaged")
	res, err := b.Unfinished(t.Context(), driver.UnfinishedParams{Scope: p.Key.Scope, Limit: 1, Count: true})
	if err != nil || res.Oldest < time.Hour {
		t.Errorf("got an age of %v and %v, want at least an hour", res.Oldest, err)
	}
}
