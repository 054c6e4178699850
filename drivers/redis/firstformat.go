package idemredis

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/idem-go/idem/driver"
)

// Redis has no schema that tells whether a store was used with the first format. So the keys are searched once, and the
// answer is noted under the key firstFormatNote for all later processes.
const (
	firstFormatNote = "first-format"
	noteYes         = "yes"
	noteNo          = "no"
)

var (
	probeScript = newScript("firstformat_probe.lua")
	noteScript  = newScript("firstformat_note.lua")
)

// firstFormatSearch is the state of the search.
type firstFormatSearch struct {
	answer atomic.Pointer[string] // nil: not known yet

	mu sync.Mutex
	at cursor
}

// MayHaveFirstFormat reports whether the store may have records of the first format; see idem.WithFirstFormat. While
// that is not known, it returns true, and each call searches about a thousand more keys. It may be called concurrently.
func (s *Store) MayHaveFirstFormat(ctx context.Context) bool {
	search := &s.firstFormat
	if search.answer.Load() == nil && search.mu.TryLock() {
		done := make(chan struct{})
		go func() { // some clients ignore the context while the server is silent
			defer close(done)
			defer search.mu.Unlock()

			answer, err := s.searchFirstFormat(ctx)
			if err != nil && isRefusedCommand(err) {
				answer = noteYes // the search can never end
			}
			if answer != "" {
				search.answer.Store(&answer)
			}
		}()
		select {
		case <-done:
		case <-ctx.Done():
		}
	}

	answer := search.answer.Load()
	return answer == nil || *answer != noteNo
}

func isRefusedCommand(err error) bool {
	return strings.Contains(err.Error(), "NOPERM") || strings.Contains(err.Error(), "unknown command")
}

// searchFirstFormat continues the search. It returns "" if there are more keys to look at.
func (s *Store) searchFirstFormat(ctx context.Context) (string, error) {
	if answer, err := s.note(ctx); answer != "" || err != nil {
		return answer, err
	}
	masters, err := s.masters(ctx)
	if err != nil {
		return "", err
	}

	l := &listing{Store: s, p: driver.ListParams{Limit: maxScan}, at: s.firstFormat.at, masters: masters}
	if id := identity(masters); l.at.Masters != id || l.at.Done >= len(masters) {
		l.at = cursor{Masters: id}
	}
	if err := l.scan(ctx); err != nil {
		return "", err
	}
	probes := make([]request, len(l.at.Keys))
	for i, key := range l.at.Keys {
		probes[i] = probeScript.on(key)
	}
	for _, reply := range sendAll(ctx, s.client, probes) {
		if reply.Err != nil {
			return "", reply.Err
		}
		if reply.Value == int64(1) {
			return s.note(ctx, noteYes)
		}
	}

	s.firstFormat.at = l.at
	if l.at.Done < len(masters) {
		return "", nil
	}
	return s.note(ctx, noteNo)
}

// note returns the noted answer, after it has stored the given one.
func (s *Store) note(ctx context.Context, answer ...string) (string, error) {
	reply := s.client.Do(ctx, noteScript.full(s.prefix+firstFormatNote, answer))[0]
	return asText(reply.Value), reply.Err
}
