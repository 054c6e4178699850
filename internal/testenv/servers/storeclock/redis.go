package storeclock

import (
	"context"
	"crypto/sha1"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// redisPrelude makes a script see a clock that is ahead by its last argument, in milliseconds. The
// server still expires keys by its own clock, so an absolute expiry time is converted back.
//
//nolint:dupword // Lua closes each block with "end"
const redisPrelude = `
local ahead, server = tonumber(table.remove(ARGV)), redis
local function moved(call)
  return function(...)
    local args = {...}
    if args[1] == 'TIME' then
      local now = call('TIME')
      local micros = now[2] + ahead % 1000 * 1000
      return {now[1] + math.floor(ahead / 1000) + math.floor(micros / 1000000), micros % 1000000}
    elseif args[1] == 'SET' and args[4] == 'PXAT' then
      args[5] = math.max(args[5] - ahead, 1)
    elseif args[1] == 'PEXPIREAT' then
      args[3] = math.max(args[3] - ahead, 1)
    end
    return call(unpack(args))
  end
end
local redis = {call = moved(server.call), pcall = moved(server.pcall)}
`

// shortenTTL brings the expiry of a key forward by ARGV[1] milliseconds. The server deletes a key
// whose new TTL isn't positive.
const shortenTTL = `
local ttl = redis.call('PTTL', KEYS[1])
if ttl >= 0 then
  redis.call('PEXPIRE', KEYS[1], string.format('%.0f', ttl - ARGV[1]))
end
return 0`

// Redis gives each key prefix on a Redis server its own clock. It rewrites scripts on their way to
// the server, so it works with every client. The zero value is ready for use.
type Redis struct {
	Clocks

	stores       sync.Map // from a prefix to its *redisStore
	rewrittenSHA sync.Map // from the SHA-1 of a script to the SHA-1 that it has with redisPrelude
}

type redisStore struct {
	clock *Clock

	mu   sync.Mutex
	keys map[string]bool // every key that a script was run on
}

// EvalFunc runs a script once on each of the keys, with one argument.
type EvalFunc func(tb testing.TB, script string, keys []string, arg string)

// Add gives the case of tb a clock for the keys with the prefix, whose only colon is its last
// character.
func (r *Redis) Add(tb testing.TB, prefix string, eval EvalFunc) *Clock {
	store := &redisStore{clock: r.New(tb), keys: make(map[string]bool)}
	store.clock.moved = func(tb testing.TB, by time.Duration) {
		store.mu.Lock()
		keys := slices.Collect(maps.Keys(store.keys))
		store.mu.Unlock()
		eval(tb, shortenTTL, keys, strconv.FormatInt(by.Milliseconds(), 10))
	}
	r.stores.Store(prefix, store)
	tb.Cleanup(func() { r.stores.Delete(prefix) })
	return store.clock
}

// DialFunc opens a connection.
type DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// Dialer returns a function that dials connections on which scripts see the clock of their key.
func (r *Redis) Dialer(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return &respConn{Conn: conn, rewrite: r.rewrite}, nil
	}
}

// rewrite returns the command to send in place of the given one.
func (r *Redis) rewrite(command []string) []string {
	name := strings.ToUpper(command[0])
	if name != "EVAL" && name != "EVALSHA" || len(command) < 4 || command[1] == shortenTTL {
		return command
	}
	script, key := command[1], command[3]
	prefix, _, _ := strings.Cut(key, ":")
	found, _ := r.stores.Load(prefix + ":")
	store, ok := found.(*redisStore)
	if !ok {
		return command
	}

	store.mu.Lock()
	store.keys[key] = true
	store.mu.Unlock()
	ahead := store.clock.ahead()
	if ahead == 0 {
		return command
	}

	if name == "EVAL" {
		command[1] = redisPrelude + script
		r.rewrittenSHA.Store(sha(script), sha(command[1]))
	} else {
		command[1] = r.shaWithPrelude(script)
	}
	return append(command, strconv.FormatInt(ahead.Milliseconds(), 10))
}

// shaWithPrelude returns the SHA-1 of the rewritten script. For a script that it hasn't seen, it
// returns one that the server doesn't know, so that the driver sends the text.
func (r *Redis) shaWithPrelude(original string) string {
	found, _ := r.rewrittenSHA.Load(original)
	if rewritten, ok := found.(string); ok {
		return rewritten
	}
	return sha("no such script")
}

func sha(script string) string { return fmt.Sprintf("%x", sha1.Sum([]byte(script))) }
