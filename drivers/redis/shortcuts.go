package idemredis

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// A shortcut is a script with several keys that saves round trips when they're all on one server.
//
// What looks like one server may be a proxy that routes each script by its first key. A shortcut
// therefore declares all its keys, creates none but the first, and reports success only if it found
// the others. After any other reply, the store does the same work with single-key scripts.
type shortcuts struct {
	failedAt atomic.Int64 // in seconds since 1970

	resumableScopes sync.Map // the scopes in which this store claimed a key with an input
	finishedSteps   finishedSteps
}

// shortcutPause is how long the store avoids shortcuts after one fails, such as on a server that
// rejects keys in different slots.
const shortcutPause = time.Minute

// mayTakeShortcut excludes clusters, and also custom clients, which expect one key in a command.
func (s *Store) mayTakeShortcut() bool {
	if time.Since(time.Unix(s.shortcuts.failedAt.Load(), 0)) < shortcutPause {
		return false
	}
	if c, ok := s.client.(rueidisClient); ok {
		return !c.isCluster()
	}
	_, isSingleServer := s.client.(batchingClient)
	return isSingleServer
}

// pipelinesAreFree is false for go-redis, where a pipeline needs a connection to itself although
// single commands can share one.
func (s *Store) pipelinesAreFree() bool {
	_, ok := s.client.(rueidisClient)
	return ok
}

// parseShortcutReply returns false unless the shortcut did its work. A timeout doesn't pause the
// shortcuts, because an overloaded server needs them most.
func (s *Store) parseShortcutReply(ctx context.Context, r Reply) (scriptReply, bool) {
	timedOut := ctx.Err() != nil || isTimeout(r.Err)
	if r.Err != nil && !timedOut {
		s.shortcuts.failedAt.Store(time.Now().Unix())
	}
	a, err := parseScriptReply(r)
	return a, err == nil && a.verdict != verdictRefused
}
