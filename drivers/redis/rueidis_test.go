package idemredis_test

import (
	"context"
	"slices"
	"strings"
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

// recordingClient remembers its commands, and has the shared server reply to each with an error.
type recordingClient struct {
	rueidis.Client

	mode     rueidis.ClientMode
	nodes    map[string]rueidis.Client
	refusal  string
	sent     []rueidis.Completed
	borrowed int // dedicated connections
}

func (c *recordingClient) Mode() rueidis.ClientMode         { return c.mode }
func (c *recordingClient) Nodes() map[string]rueidis.Client { return c.nodes }

func (c *recordingClient) Do(ctx context.Context, command rueidis.Completed) rueidis.RedisResult {
	c.sent = append(c.sent, command)
	return c.Client.Do(ctx, c.B().Eval().Script("return {err = ARGV[1]}").Numkeys(0).Arg(c.refusal).Build())
}

func (c *recordingClient) Dedicate() (conn rueidis.DedicatedClient, release func()) {
	c.borrowed++
	conn, releaseConn := c.Client.Dedicate()
	return conn, func() {
		c.borrowed--
		releaseConn()
	}
}

func TestScriptsAreRoutedByKeyAndOnlyWaitsMayBlock(t *testing.T) {
	t.Parallel()
	server := dial(t, standalone(t))
	keyed, keyless := server.B().Get().Key("k").Build(), server.B().Ping().Build()
	for words, want := range map[string]struct {
		slot     uint16
		blocking bool
	}{
		"EVALSHA sha 1 k": {keyed.Slot(), false},
		"EVAL text 1 k":   {keyed.Slot(), false},
		"INFO server":     {keyless.Slot(), false},
		"WAIT 1 0":        {keyless.Slot(), true},
		"WAITAOF 1 0 0":   {keyless.Slot(), true},
	} {
		client := &recordingClient{Client: server, refusal: "ERR not now"}
		idemredis.AdaptRueidis(client).Do(t.Context(), strings.Fields(words))
		if got := client.sent[0]; got.Slot() != want.slot || got.IsBlock() != want.blocking {
			t.Errorf("%s: got the slot %d and blocking=%t, want %+v", words, got.Slot(), got.IsBlock(), want)
		}
	}
}

func TestConnectionToAReplicaIsClosedOnlyBehindASingleAddress(t *testing.T) {
	t.Parallel()
	server := dial(t, standalone(t))
	for mode, want := range map[rueidis.ClientMode]string{
		rueidis.ClientModeStandalone: "QUIT", rueidis.ClientModeSentinel: "EVALSHA", rueidis.ClientModeCluster: "EVALSHA",
	} {
		client := &recordingClient{Client: server, mode: mode, refusal: "READONLY this is a replica"}
		idemredis.AdaptRueidis(client).Do(t.Context(), strings.Fields("EVALSHA sha 1 k"))
		if got := client.sent[len(client.sent)-1].Commands()[0]; got != want {
			t.Errorf("%s: the last command is %s, want %s", mode, got, want)
		}
	}
}

func TestNodesHasAClientForEachNodeOfACluster(t *testing.T) {
	t.Parallel()
	server := dial(t, standalone(t))
	for mode, want := range map[rueidis.ClientMode]int{rueidis.ClientModeCluster: 2, rueidis.ClientModeStandalone: 0} {
		client := &recordingClient{Client: server, mode: mode, nodes: map[string]rueidis.Client{
			"a:1": &recordingClient{Client: server, refusal: "NODE a:1"},
			"b:1": &recordingClient{Client: server, refusal: "NODE b:1"},
		}}
		nodes, err := idemredis.AdaptRueidis(client).Nodes(t.Context())
		if err != nil || len(nodes) != want {
			t.Errorf("%s: got %d nodes and %v, want %d", mode, len(nodes), err, want)
		}
		for addr, node := range nodes {
			testenv.WantMessage(t, node.Do(t.Context(), idemredis.Command{"INFO"})[0].Err, addr)
		}
	}
}

func TestRedirectionSearchesOnlyForAnUnknownNodeAndReturnsItsConnection(t *testing.T) {
	t.Parallel()
	server := dial(t, standalone(t))
	for addr, want := range map[string]int{"known:1": 0, "unknown:1": 1} {
		node := &recordingClient{Client: server}
		client := &recordingClient{Client: server, refusal: "ERR not now", nodes: map[string]rueidis.Client{"known:1": node}}
		redirector := idemredis.AdaptRueidis(client).(idemredis.Redirector)
		_, _ = redirector.DoOnNode(t.Context(), addr, idemredis.Command{"PING"}, idemredis.Command{"EVAL", "return 1", "1", "k"})
		if len(client.sent) != want || node.borrowed != 0 {
			t.Errorf("%s: got %d searches and %d unreturned connections, want %d and 0", addr, len(client.sent), node.borrowed, want)
		}
	}
}
