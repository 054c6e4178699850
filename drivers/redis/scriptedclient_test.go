package idemredis_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/redis/rueidis"

	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/testenv"
)

var errRequestFailed = errors.New("the request failed on purpose")

// scriptedClient sends commands to the shared server, unless a test supplies their replies.
type scriptedClient struct {
	server rueidis.Client

	// replies has the reply to each command that begins with the given words.
	replies map[string]idemredis.Reply
	// intercept, if set, comes first, and returns nil to let a command through.
	intercept func(idemredis.Command) *idemredis.Reply

	nodes    map[string]idemredis.Client
	nodesErr error
}

// newStore returns a store with a new prefix.
func (c *scriptedClient) newStore(t *testing.T, opts ...idemredis.Option) *testStore {
	t.Helper()
	prefix := newPrefix()
	s, err := idemredis.NewWithClient(c, append([]idemredis.Option{idemredis.WithPrefix(prefix)}, opts...)...)
	testenv.Must(t, err)
	return &testStore{Store: s, t: t, client: c.server, prefix: prefix}
}

func (*scriptedClient) Addrs() []string { return nil }

func (c *scriptedClient) Nodes(context.Context) (map[string]idemredis.Client, error) {
	return c.nodes, c.nodesErr
}

func (c *scriptedClient) DoOnOneConn(ctx context.Context, commands ...idemredis.Command) []idemredis.Reply {
	return c.Do(ctx, commands...)
}

func (c *scriptedClient) Do(ctx context.Context, commands ...idemredis.Command) (replies []idemredis.Reply) {
	if len(commands) == 0 {
		panic("no commands") // as with go-redis
	}
	for _, command := range commands {
		replies = append(replies, c.replyTo(ctx, command))
	}
	return replies
}

func (c *scriptedClient) replyTo(ctx context.Context, command idemredis.Command) idemredis.Reply {
	if c.intercept != nil {
		if reply := c.intercept(command); reply != nil {
			return *reply
		}
	}
	for words := len(command); words > 0; words-- {
		if reply, found := c.replies[strings.Join(command[:words], " ")]; found {
			return reply
		}
	}
	value, err := c.server.Do(ctx, c.server.B().Arbitrary(command[0]).Args(command[1:]...).Build()).ToAny()
	return idemredis.Reply{Value: value, Err: err}
}

// serverError returns a reply with the client's own error type, which the store needs to classify
// it.
func serverError(t *testing.T, server rueidis.Client, message string) idemredis.Reply {
	t.Helper()
	command := server.B().Eval().Script("return {err = ARGV[1]}").Numkeys(0).Arg(message).Build()
	return idemredis.Reply{Err: server.Do(t.Context(), command).Error()}
}

// safeMaster returns the replies of a master that can't lose writes. Each of the fields replaces
// one in INFO.
func safeMaster(fields ...string) map[string]idemredis.Reply {
	const info = "role:master\r\nredis_version:7.2.0\r\nmaxmemory:0\r\nmaxmemory_policy:noeviction\r\naof_enabled:1\r\naof_last_write_status:ok\r\n"
	return map[string]idemredis.Reply{
		"INFO":                   {Value: info + strings.Join(fields, "\r\n")},
		"CONFIG GET":             {Value: []any{}},
		"CONFIG GET appendfsync": {Value: []any{"appendfsync", "always"}},
	}
}
