package idemredis_test

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem/internal/testenv/suites/backlog"
)

func TestSharedPollHidesNoDueKeyWhereverTheKeysAre(t *testing.T) {
	t.Parallel()
	for name, deploy := range deployments {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupOn(t, deploy(t).client)
			scopes := backlog.FillScopes(t, b.Store)
			scopes.Poll(t, b.Store)
			scopes.Poll(t, b.Store) // now with what the first one learned
		})
	}
}

func TestSharedPollHidesNoDueKeyBehindAHookThatChangesTheFirstKey(t *testing.T) {
	t.Parallel()
	server := spawn(t).dial()
	b := setupOn(t, relay{server, func(ctx context.Context, words []string) rueidis.RedisResult {
		words[3] = "shop:" + words[3]
		return sendWords(ctx, server, words...)
	}})
	backlog.FillScopes(t, b.Store).Poll(t, b.Store)
}

func TestSharedPollTakesAScriptForSixteenScopesOnOneServer(t *testing.T) {
	t.Parallel()
	client, wire := through(t, spawn(t).options())
	b := setupOn(t, client)
	scopes := backlog.FillScopes(t, b.Store)
	scopes.WantExactPoll(t, b.Store)

	// Another poll may come just when the store checks again where the keys are, but not two in a row.
	poll := func() int { return len(wire.of(func() { scopes.WantExactPoll(t, b.Store) })) }
	if got := min(poll(), poll()); got != 3 {
		t.Errorf("got %d commands for %d scopes, want 3", got, len(scopes.All))
	}
}

func TestSharedPollWithoutInfoPausesOnlyItself(t *testing.T) {
	t.Parallel()
	server := spawn(t)
	do(t, server.dial(), "ACL", "SETUSER", "default", "-info")
	client, wire := through(t, server.options())
	b := setupOn(t, client)
	scopes := backlog.FillScopes(t, b.Store)
	if idle := scopes.Poll(t, b.Store); len(idle) > 0 {
		t.Errorf("got %d idle scopes from a server that doesn't say which it is", len(idle))
	}

	hasSeveralKeys := func(command []string) bool {
		keys, _ := strconv.Atoi(command[2])
		return strings.HasPrefix(command[0], "EVAL") && keys > 1
	}
	if sent := wire.of(func() { _ = newPayment("pay").run(b) }); !slices.ContainsFunc(sent, hasSeveralKeys) {
		t.Error("a payment took no shortcut")
	}
}
