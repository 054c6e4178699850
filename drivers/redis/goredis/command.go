package idemgoredis

import (
	"context"

	"github.com/redis/go-redis/v9"

	idemredis "github.com/idem-go/idem/drivers/redis"
)

// noRetryCmd is a command that go-redis sends only once. By default, go-redis sends a command up to four times and returns
// the last error. If a claim was granted but the reply was lost, the error of a retry would wrongly suggest that the
// claim had failed.
type noRetryCmd struct{ *redis.Cmd }

// NoRetry implements [redis.Cmder].
func (noRetryCmd) NoRetry() bool { return true }

func newCommand(ctx context.Context, c idemredis.Command) noRetryCmd {
	words := make([]any, len(c))
	for i, word := range c {
		words[i] = word
	}
	return noRetryCmd{redis.NewCmd(ctx, words...)}
}

func sendCommands(ctx context.Context, client redis.UniversalClient, commands []idemredis.Command) []idemredis.Reply {
	if len(commands) > 1 {
		return sendPipeline(ctx, client, commands)
	}
	command := newCommand(ctx, commands[0])
	_ = client.Process(ctx, command) // the command also contains the error
	return []idemredis.Reply{toReply(command)}
}

func sendPipeline(ctx context.Context, client redis.UniversalClient, commands []idemredis.Command) []idemredis.Reply {
	sent := make([]noRetryCmd, len(commands))
	pipe := client.Pipeline()
	for i, c := range commands {
		sent[i] = newCommand(ctx, c)
		_ = pipe.Process(ctx, sent[i]) // nothing is sent before Exec
	}
	_, err := pipe.Exec(ctx)
	replies := make([]idemredis.Reply, len(sent))
	for i, command := range sent {
		replies[i] = toReply(command)
		if replies[i].Value == nil && replies[i].Err == nil {
			replies[i].Err = err // the command was not run: the server has refused the connection, for example for a wrong password
		}
	}
	return replies
}

func toReply(command noRetryCmd) idemredis.Reply {
	value, err := command.Result()
	return idemredis.Reply{Value: value, Err: err}
}
