package idemredis

import (
	"context"
	"crypto/sha1" //nolint:gosec // the name of a script in Redis is its SHA-1
	"embed"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/idem-go/idem/driver"
)

//go:embed scripts/*.lua
var files embed.FS

var (
	claimScript    = newScript("read.lua", "grant.lua", "state.lua", "claim.lua")
	completeScript = newScript("read.lua", "state.lua", "complete.lua")
	releaseScript  = newScript("read.lua", "state.lua", "release.lua")
	renewScript    = newScript("read.lua", "state.lua", "renew.lua")
	resolveScript  = newScript("read.lua", "state.lua", "resolve.lua")
	verifyScript   = newScript("verify.lua")
	lookScript     = newScript("read.lua", "state.lua", "look.lua")
	markScript     = newScript("read.lua", "state.lua", "mark.lua")
	discardScript  = newScript("read.lua", "discard.lua")
	eraseScript    = newScript("read.lua", "state.lua", "erase.lua")
	indexScript    = newScript("index.lua")
	stepsScript    = newScript("steps.lua")
)

// script is a Lua script that uses one key.
type script struct{ text, sha string }

// newScript returns a script that consists of the given files.
func newScript(parts ...string) script {
	var s script
	for _, name := range parts {
		s.text += source(name)
	}
	sum := sha1.Sum([]byte(s.text)) //nolint:gosec // see the import
	s.sha = hex.EncodeToString(sum[:])
	return s
}

// source returns the text of a file. It replaces each line "-- include FILE" by the text of that file.
func source(name string) string {
	text, err := files.ReadFile("scripts/" + name)
	if err != nil {
		panic(err) // cannot happen: the files are embedded
	}
	var b strings.Builder
	for line := range strings.Lines(string(text)) {
		if included, ok := strings.CutPrefix(strings.TrimSpace(line), "-- include "); ok {
			line = source(included)
		}
		b.WriteString(line)
	}
	return b.String()
}

// command returns the command that runs the script by its SHA-1.
func (s script) command(key string, args []string) Command {
	return onKey("EVALSHA", s.sha, key, args)
}

// full returns the command that sends the text of the script, for a server that does not know it.
func (s script) full(key string, args []string) Command {
	return onKey("EVAL", s.text, key, args)
}

func onKey(name, script, key string, args []string) Command {
	c := make(Command, 0, 4+len(args))
	c = append(c, name, script, "1", key)
	return append(c, args...)
}

func (s script) run(ctx context.Context, c Client, key string, args []string) (answer, error) {
	reply := c.Do(ctx, s.command(key, args))[0]
	if noScript(reply) {
		reply = c.Do(ctx, s.full(key, args))[0]
	}
	return parse(reply)
}

// request is one run of a script.
type request struct {
	script script
	key    string
	args   []string
}

func (s script) on(key string, args ...string) request {
	return request{script: s, key: key, args: args}
}

// askAll is like sendAll, but parses the replies. It returns the first error.
func (s *Store) askAll(ctx context.Context, requests ...request) ([]answer, error) {
	answers := make([]answer, len(requests))
	for i, reply := range sendAll(ctx, s.client, requests) {
		var err error
		if answers[i], err = parse(reply); err != nil {
			return nil, err
		}
	}
	return answers, nil
}

// sendAll sends the requests together. They may take effect in any order.
func sendAll(ctx context.Context, c Client, requests []request) []Reply {
	if len(requests) == 0 {
		return nil
	}
	commands := make([]Command, len(requests))
	for i, r := range requests {
		commands[i] = r.script.command(r.key, r.args)
	}
	replies := c.Do(ctx, commands...)
	var unknown []int // the commands whose script the server does not know
	var again []Command
	for i, r := range requests {
		if noScript(replies[i]) {
			unknown = append(unknown, i)
			again = append(again, r.script.full(r.key, r.args))
		}
	}
	if len(again) > 0 {
		for i, reply := range c.Do(ctx, again...) {
			replies[unknown[i]] = reply
		}
	}
	return replies
}

func noScript(r Reply) bool { return r.Err != nil && strings.Contains(r.Err.Error(), "NOSCRIPT ") }

// verdict is the first value of an answer: a [driver.State], or one of the constants below.
type verdict int64

// The same numbers are in state.lua.
const (
	verdictOK      verdict = 10
	verdictOwn     verdict = 11
	verdictAlready verdict = 12
	verdictRefused verdict = 13
	verdictLost    verdict = 14
	verdictNewer   verdict = 15
	verdictCorrupt verdict = 16
)

// answer is the answer of a script.
type answer struct {
	verdict verdict
	rest    []any // the other values, of type int64 or string

	// For the most frequent answers, a script returns one number instead of a list, because that takes the server less
	// time. For such an answer, the field alone is true, and verdict is verdictOK.
	alone  bool
	number int64
}

// parse returns the answer of a script. It converts verdictLost, verdictNewer and verdictCorrupt to the matching errors
// of package driver.
func parse(r Reply) (answer, error) {
	if r.Err != nil {
		return answer{}, r.Err
	}
	if n, ok := r.Value.(int64); ok {
		return answer{verdict: verdictOK, alone: true, number: n}, nil
	}
	values := asList(r.Value)
	if len(values) == 0 {
		return answer{}, fmt.Errorf("unexpected answer of a script: %v", r.Value)
	}
	v, ok := values[0].(int64)
	if !ok {
		return answer{}, fmt.Errorf("unexpected answer of a script: %v", values[0])
	}
	var err error
	a := answer{verdict: verdict(v), rest: values[1:]}
	switch a.verdict {
	case verdictLost:
		err = driver.ErrLost
	case verdictNewer:
		err = driver.ErrNewerFormat
	case verdictCorrupt:
		err = driver.ErrCorrupt
	default:
	}
	return a, err
}

// int returns the i-th value after the verdict as a number, or 0 if there is none.
func (a answer) int(i int) int64 {
	if i >= len(a.rest) {
		return 0
	}
	n, _ := a.rest[i].(int64) // the scripts return numbers there
	return n
}

// bytes returns the i-th value after the verdict as bytes, or nil if there is none.
func (a answer) bytes(i int) []byte {
	if i >= len(a.rest) {
		return nil
	}
	return []byte(asText(a.rest[i]))
}

// pairs returns the value after the verdict, which is a list of names and values.
func (a answer) pairs() (pairs [][2]string) {
	if len(a.rest) == 0 {
		return nil
	}
	for list := asList(a.rest[0]); len(list) >= 2; list = list[2:] {
		pairs = append(pairs, [2]string{asText(list[0]), asText(list[1])})
	}
	return pairs
}
