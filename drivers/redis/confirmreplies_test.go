package idemredis_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
)

func TestClaimIsUndoneUnlessEveryWaitConfirmsIt(t *testing.T) {
	t.Parallel()
	server := dial(t, standalone(t))
	replicas, disk := idemredis.WithWaitReplicas(2, time.Minute), idemredis.WithWaitAOF(time.Minute)
	replicated, synced := idemredis.Reply{Value: int64(2)}, idemredis.Reply{Value: []any{int64(1), int64(0)}}
	failure := idemredis.Reply{Err: context.DeadlineExceeded}

	for name, c := range map[string]struct {
		opts          []idemredis.Option
		wait, waitAOF idemredis.Reply
		message       string // empty if the claim is granted
	}{
		"replicated":        {[]idemredis.Option{replicas}, replicated, failure, ""},
		"synced":            {[]idemredis.Option{disk}, failure, synced, ""},
		"both":              {[]idemredis.Option{replicas, disk}, replicated, synced, ""},
		"too few replicas":  {[]idemredis.Option{replicas, disk}, idemredis.Reply{Value: int64(1)}, synced, "only 1 of 2"},
		"not synced":        {[]idemredis.Option{replicas, disk}, replicated, idemredis.Reply{Value: []any{int64(0), int64(2)}}, "did not reach"},
		"an empty reply":    {[]idemredis.Option{disk}, failure, idemredis.Reply{}, "did not reach"},
		"WAIT times out":    {[]idemredis.Option{replicas}, failure, synced, "deadline"},
		"WAITAOF times out": {[]idemredis.Option{disk}, replicated, failure, "deadline"},
	} {
		client := &scriptedClient{server: server, replies: map[string]idemredis.Reply{"WAIT 2": c.wait, "WAITAOF 1 0": c.waitAOF}}
		b, p := client.newStore(t, c.opts...), atMostOnceOf("pay-1")
		err := b.tryClaim(p)
		if c.message == "" {
			if err != nil {
				t.Errorf("%s: got %v, want the claim", name, err)
			}
			continue
		}

		testenv.WantMessage(t, err, c.message)
		if !errors.Is(err, driver.ErrBusy) || errors.Is(err, context.DeadlineExceeded) != (c.message == "deadline") || errors.Is(err, context.Canceled) {
			t.Errorf("%s: got %v, want ErrBusy, and only its cause's context error", name, err)
		}
		if retry := b.on(server).mustClaim(atMostOnceOf("pay-1"), driver.DecisionClaimed); retry.Attempt != 1 {
			t.Errorf("%s: the retry is attempt %d, want 1 because the function never ran", name, retry.Attempt)
		}
	}
}

// confirmingClient lets a test act when a claim is resent for its confirmation.
type confirmingClient struct {
	scriptedClient

	confirm func(context.Context, []idemredis.Command) []idemredis.Reply // returns nil to send the commands
	nodeErr error
	hops    int
}

func (c *confirmingClient) DoOnOneConn(ctx context.Context, commands ...idemredis.Command) []idemredis.Reply {
	if replies := c.confirm(ctx, commands); replies != nil {
		return replies
	}
	return c.Do(ctx, commands...)
}

func (c *confirmingClient) DoOnNode(context.Context, string, ...idemredis.Command) ([]idemredis.Reply, error) {
	c.hops++
	return nil, c.nodeErr
}

func newConfirmingStore(t *testing.T, opts ...idemredis.Option) (*testStore, *confirmingClient) {
	t.Helper()
	b := setup(t)
	client := &confirmingClient{nodeErr: errRequestFailed,
		server: b.client, replies: map[string]idemredis.Reply{"WAIT": {Value: int64(1)}, "WAITAOF": {Value: []any{int64(1)}}}}
	var err error
	b.Store, err = idemredis.NewWithClient(client, append(opts, idemredis.WithPrefix(b.prefix))...)
	testenv.Must(t, err)
	return b, client
}

func TestConfirmationResendsAScriptThatTheServerForgot(t *testing.T) {
	t.Parallel()
	b, client := newConfirmingStore(t, idemredis.WithWaitReplicas(1, time.Minute))
	client.confirm = func(_ context.Context, commands []idemredis.Command) []idemredis.Reply {
		if commands[0][0] == "EVALSHA" {
			return []idemredis.Reply{{Err: errors.New("NOSCRIPT No matching script")}, {}}
		}
		return nil
	}
	b.mustClaim(claimOf("pay-1"), driver.DecisionClaimed)
}

func TestConfirmationFollowsOnlyRedirections(t *testing.T) {
	t.Parallel()
	b, client := newConfirmingStore(t, idemredis.WithWaitReplicas(1, time.Minute))
	for message, want := range map[string]int{"MOVED 7 a:1": 1, "ERR not now": 0, "MOVED": 0} {
		client.hops = 0
		client.confirm = func(context.Context, []idemredis.Command) []idemredis.Reply {
			return []idemredis.Reply{{Err: errors.New(message)}, {}}
		}
		if err := b.tryClaim(claimOf(message)); !errors.Is(err, driver.ErrBusy) || client.hops != want {
			t.Errorf("%s: got %v after %d redirections, want ErrBusy after %d", message, err, client.hops, want)
		}
	}
}

func TestConfirmationHasTimeForEachWaitUnlessItsCallerHasLess(t *testing.T) {
	t.Parallel()
	replicas, disk := idemredis.WithWaitReplicas(1, time.Hour), idemredis.WithWaitAOF(time.Hour)
	for _, c := range []struct {
		opts           []idemredis.Option
		patience, want time.Duration
	}{
		{[]idemredis.Option{replicas}, 9 * time.Hour, time.Hour},
		{[]idemredis.Option{disk}, 9 * time.Hour, time.Hour},
		{[]idemredis.Option{replicas, disk}, 9 * time.Hour, 2 * time.Hour},
		{[]idemredis.Option{replicas, disk}, time.Hour, time.Hour},
	} {
		b, client := newConfirmingStore(t, c.opts...)
		var got time.Duration
		client.confirm = func(ctx context.Context, _ []idemredis.Command) []idemredis.Reply {
			deadline, _ := ctx.Deadline()
			got = time.Until(deadline).Round(time.Hour)
			return nil
		}
		ctx, cancel := context.WithTimeout(t.Context(), c.patience)
		_, err := b.Claim(ctx, claimOf("pay-1"))
		cancel()
		if err != nil || got != c.want {
			t.Errorf("with %d waits and a caller that has %v: got %v and %v, want %v", len(c.opts), c.patience, got, err, c.want)
		}
	}
}

func TestClaimThatReplacesALostOneIsIndexedForResume(t *testing.T) {
	t.Parallel()
	b, client := newConfirmingStore(t, idemredis.WithWaitReplicas(1, time.Minute))
	p := withInput(claimOf("pay-1"))
	client.confirm = func(context.Context, []idemredis.Command) []idemredis.Reply {
		do(t, b.client, "DEL", b.physical(p.Key))
		return nil
	}
	p.Lease = time.Microsecond
	claim := b.mustClaim(p, driver.DecisionClaimed)

	if keys := b.unfinishedKeys(); !slices.ContainsFunc(keys, func(k driver.UnfinishedKey) bool { return k.Generation == claim.Generation }) {
		t.Errorf("got %+v, want the generation %d", keys, claim.Generation)
	}
}

func TestClaimIsUndoneIfItsClientCannotFollowARedirection(t *testing.T) {
	t.Parallel()
	client := &scriptedClient{server: dial(t, standalone(t)), replies: map[string]idemredis.Reply{"WAIT": {Value: int64(1)}}}
	b := client.newStore(t, idemredis.WithWaitReplicas(1, time.Minute))
	var claimScript string
	client.intercept = func(command idemredis.Command) *idemredis.Reply {
		switch {
		case command[0] != "EVALSHA":
		case claimScript == "":
			claimScript = command[1]
		case command[1] == claimScript:
			return &idemredis.Reply{Err: errors.New("MOVED 7 a:1")}
		}
		return nil
	}
	if err := b.tryClaim(claimOf("pay-1")); !errors.Is(err, driver.ErrBusy) {
		t.Errorf("got %v, want ErrBusy", err)
	}
}

func TestConfirmationWaitsOnlyForWhatTheStoreAsksFor(t *testing.T) {
	t.Parallel()
	for want, option := range map[string]idemredis.Option{
		"WAIT": idemredis.WithWaitReplicas(1, time.Minute), "WAITAOF": idemredis.WithWaitAOF(time.Minute),
	} {
		b, client := newConfirmingStore(t, option)
		client.confirm = func(_ context.Context, commands []idemredis.Command) []idemredis.Reply {
			if len(commands) != 2 || commands[1][0] != want {
				t.Errorf("got %q after the claim, want only %s", commands[1:], want)
			}
			return nil
		}
		if res := b.mustClaim(claimOf("pay-1"), driver.DecisionClaimed); res.Own {
			t.Errorf("with %s, a new claim looks like a repeated one", want)
		}
		if got := traits.Of(b.Store).ClaimWait; got < time.Minute {
			t.Errorf("with %s, the engine allows a claim to wait for %v, want at least a minute", want, got)
		}
	}
	if got := traits.Of(new(scriptedClient).newStore(t).Store).ClaimWait; got != 0 {
		t.Errorf("without confirmations, the engine allows a claim to wait for %v, want 0", got)
	}
}

// The engine revokes a grant that arrived too late by claiming the key again.
func TestGrantedClaimIsUndoneIfALaterAttemptIsNotConfirmed(t *testing.T) {
	t.Parallel()
	client := &scriptedClient{server: dial(t, standalone(t)), replies: map[string]idemredis.Reply{"WAITAOF": {Value: []any{int64(1)}}}}
	b, p := client.newStore(t, idemredis.WithWaitAOF(time.Minute)), atMostOnceOf("pay-1")
	b.mustClaim(p, driver.DecisionClaimed)

	client.replies["WAITAOF"] = idemredis.Reply{Err: errRequestFailed}
	err := b.tryClaim(p)
	testenv.WantMessage(t, err, "append-only file")
	if !errors.Is(err, driver.ErrBusy) {
		t.Errorf("got %v, want ErrBusy", err)
	}
	b.keeps("a key whose function never ran", p.Key, 24*time.Hour)
}

// contextKeepingClient remembers which of its requests' contexts can be canceled.
type contextKeepingClient struct {
	scriptedClient

	done []<-chan struct{}
}

func (c *contextKeepingClient) Do(ctx context.Context, commands ...idemredis.Command) []idemredis.Reply {
	if ctx.Done() != nil {
		c.done = append(c.done, ctx.Done())
	}
	return c.scriptedClient.Do(ctx, commands...)
}

func (c *contextKeepingClient) DoOnOneConn(ctx context.Context, commands ...idemredis.Command) []idemredis.Reply {
	return c.Do(ctx, commands...)
}

func TestUndoneClaimLeavesNoContextActive(t *testing.T) {
	t.Parallel()
	client := &contextKeepingClient{
		server: dial(t, standalone(t)), replies: map[string]idemredis.Reply{"WAIT": {Value: int64(0)}}}
	store, err := idemredis.NewWithClient(client, idemredis.WithPrefix(newPrefix()), idemredis.WithWaitReplicas(1, time.Minute))
	testenv.Must(t, err)
	if _, err := store.Claim(context.WithoutCancel(t.Context()), claimOf("pay-1")); !errors.Is(err, driver.ErrBusy) {
		t.Errorf("got %v, want ErrBusy", err)
	}
	if len(client.done) == 0 {
		t.Error("no request had a time limit")
	}
	for i, done := range client.done {
		select {
		case <-done:
		default:
			t.Errorf("context %d of %d is still active", i+1, len(client.done))
		}
	}
}

func TestClaimThatAnotherCallWonAfterAFailoverNeedsNoConfirmation(t *testing.T) {
	t.Parallel()
	b, client := newConfirmingStore(t, idemredis.WithWaitReplicas(2, time.Minute))
	client.confirm = sendAfter(func() {
		do(t, b.client, "DEL", b.physical(key("pay-1")))
		b.on(b.client).mustClaim(claimOf("pay-1"), driver.DecisionClaimed)
	})
	b.mustClaim(claimOf("pay-1"), driver.DecisionInFlight)
}

func TestClaimThatReplacesALostOneCountsEvenWithTheSameFence(t *testing.T) {
	t.Parallel()
	b, client := newConfirmingStore(t, idemredis.WithWaitReplicas(1, time.Minute))
	p := claimOf("pay-1")
	b.on(b.client).mustClaim(p, driver.DecisionClaimed)
	testenv.Must(t, testenv.ErrorOf(b.Release(t.Context(), driver.ReleaseParams{Key: p.Key, Token: p.Token})))
	b.age(p.Key, -time.Hour) // the next fence no longer depends on the clock
	onReplica := b.read(p.Key)

	client.confirm = sendAfter(func() { b.write(p.Key, onReplica) })
	claim := b.mustClaim(claimOf("pay-1"), driver.DecisionClaimed)
	if stored := b.mustInspect(driver.InspectParams{Key: p.Key}).Record; !claim.ClaimedAt.Equal(stored.ClaimedAt) {
		t.Errorf("got the claim from %v, want the stored one from %v", claim.ClaimedAt, stored.ClaimedAt)
	}
	b.wantEntries("without an input", unfinishedIndex)
}

// sendAfter returns a [confirmingClient.confirm] that calls f before the first confirmation.
func sendAfter(f func()) func(context.Context, []idemredis.Command) []idemredis.Reply {
	once := sync.OnceFunc(f)
	return func(context.Context, []idemredis.Command) []idemredis.Reply {
		once()
		return nil
	}
}
