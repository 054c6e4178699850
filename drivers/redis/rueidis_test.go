package idemredis_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/redis/rueidis"

	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/testenv"
)

// refusingClient is a client whose dedicated connections reject every claim. As in a cluster, it
// discovers the node new:1 only when it sends a script that does nothing.
type refusingClient struct {
	rueidis.Client

	refusal            string
	discovered, closed bool
}

func (c *refusingClient) Do(ctx context.Context, command rueidis.Completed) rueidis.RedisResult {
	c.discovered = c.discovered || slices.Contains(command.Commands(), "return 0")
	return c.Client.Do(ctx, command)
}

func (c *refusingClient) Nodes() map[string]rueidis.Client {
	if c.discovered {
		return map[string]rueidis.Client{"new:1": c.Client}
	}
	return nil
}

func (c *refusingClient) Dedicate() (conn rueidis.DedicatedClient, release func()) {
	conn, release = c.Client.Dedicate()
	return refusingConn{conn, c}, release
}

type refusingConn struct {
	rueidis.DedicatedClient

	client *refusingClient
}

func (c refusingConn) DoMulti(ctx context.Context, commands ...rueidis.Completed) []rueidis.RedisResult {
	refusal := c.Do(ctx, c.B().Eval().Script("return {err = ARGV[1]}").Numkeys(0).Arg(c.client.refusal).Build())
	return slices.Repeat([]rueidis.RedisResult{refusal}, len(commands))
}

func (c refusingConn) Close() { c.client.closed = true }

func TestRefusedConfirmationFindsTheNewMaster(t *testing.T) {
	t.Parallel()
	server := dial(t, standalone(t))
	for refusal, want := range map[string]struct {
		message string
		closed  bool
	}{
		"READONLY this is a replica": {"READONLY", true},
		"LOADING the dataset":        {"LOADING", false},
		"ASK 7 new:1":                {"only 0 of 1 replicas", false}, // the claim reached the shared server, which has none
		"ASK 7 other:1":              {"not discovered", false},
	} {
		client := &refusingClient{Client: server, refusal: refusal}
		err := setupOn(t, client, idemredis.WithWaitReplicas(1, time.Millisecond)).tryClaim(claimOf("pay-1"))
		testenv.WantMessage(t, err, want.message)
		if client.closed != want.closed {
			t.Errorf("%s: the connection was closed: %t, want %t", refusal, client.closed, want.closed)
		}
	}
}
