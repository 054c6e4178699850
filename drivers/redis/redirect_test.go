package idemredis_test

import (
	"context"
	"errors"
	"testing"

	"github.com/redis/rueidis"

	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/testenv"
)

// redirectingClient stands for a cluster whose slot moves between a claim and its confirmation.
type redirectingClient struct {
	idemredis.Client

	server      rueidis.Client
	redirection string
	followedTo  string
}

func (*redirectingClient) Addrs() []string { return nil }

func (c *redirectingClient) Do(ctx context.Context, commands ...idemredis.Command) (replies []idemredis.Reply) {
	for _, command := range commands {
		value, err := c.server.Do(ctx, c.server.B().Arbitrary(command[0]).Args(command[1:]...).Build()).ToAny()
		replies = append(replies, idemredis.Reply{Value: value, Err: err})
	}
	return replies
}

func (c *redirectingClient) DoOnOneConn(_ context.Context, commands ...idemredis.Command) []idemredis.Reply {
	replies := make([]idemredis.Reply, len(commands))
	replies[0].Err = errors.New(c.redirection)
	return replies
}

// DoOnNode runs the claim, and pretends that a replica confirmed it.
func (c *redirectingClient) DoOnNode(ctx context.Context, addr string, commands ...idemredis.Command) (replies []idemredis.Reply, _ error) {
	c.followedTo = addr
	for _, command := range commands {
		switch command[0] {
		case "ASKING":
			replies = append(replies, idemredis.Reply{Value: "OK"})
		case "WAIT":
			replies = append(replies, idemredis.Reply{Value: int64(1)})
		default:
			replies = append(replies, c.Do(ctx, command)...)
		}
	}
	return replies, nil
}

// Redis puts no brackets around an IPv6 address, but clients need them to find the node.
func TestRedirectionIsFollowedToAnAddressThatClientsCanDial(t *testing.T) {
	t.Parallel()
	server := dial(t, standalone(t))
	for redirection, want := range map[string]string{
		"ASK 7 127.0.0.1:6379":        "127.0.0.1:6379",
		"ASK 7 localhost:6379":        "localhost:6379",
		"ASK 7 localhost":             "localhost",
		"ASK 7 ::1:6379":              "[::1]:6379",
		"ASK 7 [::1]:6379":            "[::1]:6379",
		"MOVED 7 0:0:0:0:0:0:0:1:700": "[0:0:0:0:0:0:0:1]:700",
	} {
		client := &redirectingClient{server: server, redirection: redirection}
		store, err := idemredis.NewWithClient(client, idemredis.WithPrefix(newPrefix()), idemredis.WithWaitReplicas(1, patience))
		testenv.Must(t, err)
		if _, err := store.Claim(t.Context(), claimOf("pay-1")); err != nil || client.followedTo != want {
			t.Errorf("%s: got %q and the error %v, want %q and no error", redirection, client.followedTo, err, want)
		}
	}
}
