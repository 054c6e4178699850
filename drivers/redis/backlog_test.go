package idemredis_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/backlog"
)

// copyCalls adds n copies of each waiting call.
func (b *testStore) copyCalls(n int) {
	ctx := context.Background()
	var calls []driver.Key
	testenv.Must(b.t, b.list(driver.ListParams{Limit: 1000, State: driver.StateReleased}, func(r driver.Record) { calls = append(calls, r.Key) }))
	errs := make([]error, n)
	seen, err := b.Inspect(ctx, driver.InspectParams{Key: calls[0], Unfinished: true})
	testenv.Must(b.t, err)

	parallel(n, func(i int) {
		for _, k := range calls {
			p := claimOf("")
			p.Key = driver.Key{Scope: k.Scope, ID: fmt.Sprint(k.ID, " copy ", i)}
			p.Input = seen.Input
			_, claimErr := b.Claim(ctx, p)
			_, err := b.Release(ctx, driver.ReleaseParams{Key: p.Key, Token: p.Token, Unfinished: true})
			errs[i] = errors.Join(errs[i], claimErr, err)
		}
	})
	testenv.Must(b.t, errors.Join(errs...))
}

var lookups = regexp.MustCompile(`keyspace_(?:hits|misses):(\d+)`)

// reads returns how many keys the server looks up during f.
func (b *testStore) reads(f func()) (n int) {
	do(b.t, b.client, "CONFIG", "RESETSTAT")
	f()
	stats, err := do(b.t, b.client, "INFO", "stats").ToString()
	testenv.Must(b.t, err)
	for _, m := range lookups.FindAllStringSubmatch(stats, -1) {
		count, _ := strconv.Atoi(m[1])
		n += count
	}
	return n
}

func TestBacklogCostsTheSameForEachCallWhateverItsSize(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it fills a large table")
	backlog.WantConstantCost(t, 20, func() backlog.Store {
		b := setupOn(t, spawn(t, "--appendonly", "yes").dial()) // jobs need it
		return backlog.Store{Driver: b.Store, Copy: b.copyCalls, Reads: b.reads}
	})
}

func (b *testStore) unfinishedKeys() []driver.UnfinishedKey {
	b.t.Helper()
	res, err := b.Unfinished(context.Background(), driver.UnfinishedParams{Scope: key("").Scope, Limit: 10})
	testenv.Must(b.t, err)
	return res.Keys
}

// leaveWaiting leaves an unfinished key.
func (b *testStore) leaveWaiting(id string) driver.ClaimParams {
	b.t.Helper()
	p := claimOf(id)
	p.Input = []byte("first input")
	b.mustClaim(p, driver.DecisionClaimed)
	testenv.Must(b.t, testenv.ErrorOf(b.Release(context.Background(), driver.ReleaseParams{Key: p.Key, Token: p.Token, Unfinished: true})))
	return p
}

func TestRefusedClaimIndexesAKeyWhoseOwnerDiedBeforeThat(t *testing.T) {
	t.Parallel()
	b := setup(t)
	first := b.leaveWaiting("event")
	for _, k := range b.withoutExpiry() {
		if strings.Contains(k, "~unfinished:") {
			do(t, b.client, "DEL", k)
		}
	}

	again := claimOf("event")
	again.Input, again.SameInput = []byte("other input"), true
	fence := b.mustClaim(again, driver.DecisionInFlight).Fence
	if got := b.unfinishedKeys(); len(got) != 1 {
		t.Fatalf("got %d unfinished keys, want one", len(got))
	}

	testenv.Must(t, testenv.ErrorOf(b.Postpone(t.Context(), driver.PostponeParams{Key: first.Key, Fence: fence, For: time.Hour, Format: first.Format})))
	b.mustClaim(again, driver.DecisionInFlight)
	if got := b.unfinishedKeys(); len(got) != 0 {
		t.Errorf("got %d unfinished keys, want the key to stay postponed", len(got))
	}
}

func TestRecordOfANewerLayoutStaysDue(t *testing.T) {
	t.Parallel()
	b := setup(t)
	p := b.leaveWaiting("event")
	do(t, b.client, "SETRANGE", b.physical(p.Key), "4", "\x09")
	for range 2 {
		if got := b.unfinishedKeys(); len(got) != 1 || got[0].Format <= p.Format {
			t.Errorf("got %+v, want the key with a higher format", got)
		}
	}
}
