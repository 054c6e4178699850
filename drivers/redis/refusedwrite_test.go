package idemredis_test

import (
	"bytes"
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
)

// recordChanges sets up a claimed key for each kind of call that changes an existing record, and
// returns that call.
var recordChanges = map[string]func(*keyHistory) storeCall{
	"a renewal": func(h *keyHistory) storeCall {
		return callWith((*idemredis.Store).Renew, driver.RenewParams{Key: h.params.Key, Token: h.params.Token, Lease: time.Hour})
	},
	"a release": func(h *keyHistory) storeCall {
		return callWith((*idemredis.Store).Release, driver.ReleaseParams{Key: h.params.Key, Token: h.params.Token})
	},
	"an outcome": func(h *keyHistory) storeCall {
		return callWith((*idemredis.Store).Complete, completionOf(h.params, "paid"))
	},
	"a step": func(h *keyHistory) storeCall {
		return callWith((*idemredis.Store).Complete, h.claimStep(h.params, h.last.Generation))
	},
	"a longer retention": func(h *keyHistory) storeCall {
		h.mustComplete(h.params, "paid")
		return callWith((*idemredis.Store).Resolve, driver.ResolveParams{
			Key: h.params.Key, Fence: h.last.Fence, Action: driver.ResolveRetain, Retention: 2 * time.Hour, Format: 1,
		})
	},
	"a correction": func(h *keyHistory) storeCall {
		h.mustComplete(h.params, "paid")
		return callWith((*idemredis.Store).Resolve, driver.ResolveParams{
			Key: h.params.Key, Fence: h.last.Fence, Action: driver.ResolveNotRun, From: driver.StateCompleted, Format: 1,
		})
	},
	"an erasure": func(h *keyHistory) storeCall {
		h.completeAsExpired(h.params)
		return callWith((*idemredis.Store).Resolve, driver.ResolveParams{Key: h.params.Key, Action: driver.ResolveErase, Format: 1})
	},
}

// prepareRecordChanges returns each of the recordChanges by its key's ID.
func (b *testStore) prepareRecordChanges() map[string]storeCall {
	b.t.Helper()
	calls := make(map[string]storeCall)
	for name, prepare := range recordChanges {
		h := b.historyOf(claimOf(name))
		h.claim()
		calls[name] = prepare(h)
	}
	return calls
}

func TestFullServerChangesExistingRecordsButGrantsNoClaim(t *testing.T) {
	t.Parallel()
	b := setupOn(t, spawn(t).dial())
	calls := b.prepareRecordChanges()
	released, permanent := b.historyOf(claimOf("released")), b.historyOf(claimOf("permanent"))
	released.claim()
	released.release(driver.ReleaseParams{})
	permanent.claim()
	do(t, b.client, "CONFIG", "SET", "maxmemory", "1")

	for name, call := range calls {
		before := b.read(key(name))
		if err := call(t.Context(), b.Store); err != nil || bytes.Equal(before, b.read(key(name))) {
			t.Errorf("%s was not stored, and returned %v", name, err)
		}
		if b.life(key(name)) == 0 {
			t.Errorf("after %s, the record never expires", name)
		}
	}

	permanent.complete(driver.CompleteParams{To: driver.StateCompleted, Outcome: []byte("paid"), Retention: driver.RetainForever})
	if ttl, err := do(t, b.client, "PTTL", b.physical(permanent.params.Key)).ToInt64(); err != nil || ttl != -1 {
		t.Errorf("got a TTL of %d ms and %v for a permanent outcome, want none", ttl, err)
	}
	if err := b.tryClaim(claimOf("released")); !errors.Is(err, driver.ErrBusy) {
		t.Errorf("the claim of a released key returned %v, want ErrBusy", err)
	}
}

func TestForbiddenWriteIsReportedAndLeavesTheRecordAsItWas(t *testing.T) {
	t.Parallel()
	b := setupOn(t, spawn(t).dial())
	calls := b.prepareRecordChanges()
	do(t, b.client, "ACL", "SETUSER", "default", "-set")

	for name, call := range calls {
		if err := call(t.Context(), b.Store); err == nil {
			t.Errorf("%s returned no error", name)
		}
		if b.life(key(name)) == 0 {
			t.Errorf("after %s failed, the record never expires", name)
		}
	}
}

func TestMissingPermissionCausesNoWrongResult(t *testing.T) {
	t.Parallel()
	client := &scriptedClient{server: spawn(t).dial(), replies: map[string]idemredis.Reply{"WAIT": {Value: int64(1)}}}
	forbid := func(command string) { do(t, client.server, "ACL", "SETUSER", "default", "+@all", "-"+command) }

	// Without a write on its connection, WAIT succeeds even if no replica has the claim.
	forbid("setrange")
	if err := client.newStore(t, idemredis.WithWaitReplicas(1, time.Minute)).tryClaim(claimOf("pay-1")); err == nil {
		t.Error("a claim was granted although its confirmation wrote nothing")
	}

	forbid("hset")
	h := client.newStore(t).historyOf(claimOf("pay-1"))
	step := h.claimStep(h.params, h.claim().Generation)
	testenv.Must(t, testenv.ErrorOf(h.Complete(t.Context(), step)))
	if got := h.inspect().Record.Attempt; got != 1 {
		t.Errorf("got attempt %d after a step that can't be listed, want 1", got)
	}

	forbid("get")
	client.intercept = func(command idemredis.Command) *idemredis.Reply {
		if slices.Contains(command, h.prefix+"first-format") {
			return &idemredis.Reply{Value: ""} // so that only the read of the record fails
		}
		return nil
	}
	if _, err := traits.Of(h).FirstFormat.Recognizes(t.Context(), driver.Record{Key: h.params.Key, State: driver.StateReleased}); err == nil {
		t.Error("Recognizes returned no error for a record that it can't read")
	}
}

// An operator may have resolved the key on the master, so its expiry on a replica proves nothing.
func TestReplicaDoesNotEndAGenerationWhoseRecordExpiredThere(t *testing.T) {
	t.Parallel()
	client := &scriptedClient{server: spawn(t).dial()}
	h := client.newStore(t).historyOf(withInput(claimOf("pay-1")))
	h.claim()
	h.complete(driver.CompleteParams{To: driver.StateUncertain, Unfinished: true, Retention: untilNextRequest})
	do(t, h.client, "REPLICAOF", "127.0.0.1", strconv.Itoa(testenv.Port(t)))

	client.beforeIndexAction("remove", func() { t.Error("the store tried to remove the key from the index") })
	if _, err := h.Unfinished(t.Context(), driver.UnfinishedParams{Scope: h.params.Key.Scope, Limit: 1}); !errors.Is(err, driver.ErrConflict) {
		t.Errorf("got %v, want ErrConflict", err)
	}
}
