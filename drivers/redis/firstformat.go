package idemredis

import (
	"context"
	"errors"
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

	unsearchable = "unsearchable" // the answer of a process that may not search; it is never noted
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
				answer = unsearchable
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

// IsFirstFormat reports whether idem takes a record without an owner for one of the first format. It does if the store
// is known to have held that format. Until that is known, the bytes of the record decide. IsFirstFormat returns an
// error if they cannot. It may be called concurrently.
func (s *Store) IsFirstFormat(ctx context.Context, r driver.Record) (bool, error) {
	if known := s.firstFormat.answer.Load(); known != nil && *known != unsearchable {
		return *known == noteYes, nil
	}

	probe := sendAll(ctx, s.client, []request{probeScript.on(s.physical(r.Key))})[0]
	if probe.Err != nil {
		return false, probe.Err
	}
	// A process notes that it has found such a record before it rewrites it. So the note is read after the record.
	var found []string
	if probe.Value == int64(1) {
		found = []string{noteYes}
	}
	answer, err := s.note(ctx, found...)

	switch {
	case err != nil:
		return false, err
	case answer != "":
		s.firstFormat.answer.Store(&answer)
		return answer == noteYes, nil
	case r.State == driver.StateReleased: // it has no owner in any format
		return false, nil
	}
	return false, errors.New("idemredis: the record has no owner, and may be one of the first format that a later version has rewritten")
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
