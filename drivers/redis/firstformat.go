package idemredis

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/idem-go/idem/driver"
)

// Redis has no schema to show whether a store ever held first-format records, which the earliest
// versions of idem wrote. The store therefore scans the keys once, and saves the result under
// firstFormatMarkerKey for all later processes.
const (
	firstFormatMarkerKey = "first-format"
	firstFormatFound     = "yes"
	firstFormatAbsent    = "no"

	firstFormatSearchDenied = "unsearchable" // this process isn't allowed to scan; never stored
)

var (
	firstFormatProbeScript  = newScript("firstformat_probe.lua")
	firstFormatMarkerScript = newScript("firstformat_note.lua")
)

// firstFormatSearch tracks a scan for first-format records, which is spread over many calls.
type firstFormatSearch struct {
	result atomic.Pointer[string] // nil until it's known

	mu     sync.Mutex
	cursor listCursor
}

// MayHaveFirstFormat reports whether the store may contain first-format records (see
// [idem.WithFirstFormat]). Until it knows, it returns true and scans about a thousand more keys on
// each call. It's safe for concurrent use.
//
// The scan never finishes if the Redis user lacks the SCAN permission, so in that case, pass
// [idem.WithFirstFormat](false) to save each call a read. Do so only if the first release never
// used the store, or its requests run again.
//
// [idem.WithFirstFormat]: https://pkg.go.dev/github.com/idem-go/idem#WithFirstFormat
func (s *Store) MayHaveFirstFormat(ctx context.Context) bool {
	search := &s.firstFormatSearch
	if search.result.Load() == nil && search.mu.TryLock() {
		done := make(chan struct{})
		// Search in a goroutine, because some clients ignore the context while a request hangs.
		go func() {
			defer close(done)
			defer search.mu.Unlock()

			answer, err := s.searchFirstFormat(ctx)
			if err != nil && isRefusedCommand(err) {
				answer = firstFormatSearchDenied
			}
			if answer != "" {
				search.result.Store(&answer)
			}
		}()
		select {
		case <-done:
		case <-ctx.Done():
		}
	}

	answer := search.result.Load()
	return answer == nil || *answer != firstFormatAbsent
}

// IsFirstFormat reports whether r, a record without an owner, should be treated as one that idem's
// first release wrote. That's true for any such record once the store is known to have used that
// format.
//
// Until the store knows either way, it decides from r's bytes. If they're ambiguous, it returns an
// error, and a call that doesn't fail open returns [idem.ErrStore] without running. It's safe for
// concurrent use.
//
// [idem.ErrStore]: https://pkg.go.dev/github.com/idem-go/idem#ErrStore
func (s *Store) IsFirstFormat(ctx context.Context, r driver.Record) (bool, error) {
	if known := s.firstFormatSearch.result.Load(); known != nil && *known != firstFormatSearchDenied {
		return *known == firstFormatFound, nil
	}

	probe := sendScripts(ctx, s.client, []scriptRequest{firstFormatProbeScript.request(s.redisKey(r.Key))})[0]
	if probe.Err != nil {
		return false, probe.Err
	}
	// Read the marker after the record. A process sets the marker before it rewrites a first-format
	// record, so if the probe saw a rewritten one, the marker is already set.
	var found []string
	if probe.Value == int64(1) {
		found = []string{firstFormatFound}
	}
	answer, err := s.getOrSetFirstFormatMarker(ctx, found...)

	switch {
	case err != nil:
		return false, err
	case answer != "":
		s.firstFormatSearch.result.Store(&answer)
		return answer == firstFormatFound, nil
	// A released record has no owner in any format, so a missing owner proves nothing.
	case r.State == driver.StateReleased:
		return false, nil
	}
	return false, errors.New("idemredis: cannot determine the record's format: it has no owner field, " +
		"so it may be in idem's first storage format, rewritten by a later version")
}

func isRefusedCommand(err error) bool {
	return strings.Contains(err.Error(), "NOPERM") || strings.Contains(err.Error(), "unknown command")
}

// searchFirstFormat scans the next batch of keys. It returns "" if the search isn't finished yet.
func (s *Store) searchFirstFormat(ctx context.Context) (string, error) {
	if answer, err := s.getOrSetFirstFormatMarker(ctx); answer != "" || err != nil {
		return answer, err
	}
	masters, err := s.masters(ctx)
	if err != nil {
		return "", err
	}

	l := &pageReader{Store: s, params: driver.ListParams{Limit: maxScanCount}, cursor: s.firstFormatSearch.cursor, masters: masters}
	if id := mastersFingerprint(masters); l.cursor.Masters != id || l.cursor.Done >= len(masters) {
		l.cursor = listCursor{Masters: id}
	}
	if err := l.scanKeys(ctx); err != nil {
		return "", err
	}
	probes := make([]scriptRequest, len(l.cursor.Keys))
	for i, key := range l.cursor.Keys {
		probes[i] = firstFormatProbeScript.request(key)
	}
	for _, reply := range sendScripts(ctx, s.client, probes) {
		if reply.Err != nil {
			return "", reply.Err
		}
		if reply.Value == int64(1) {
			return s.getOrSetFirstFormatMarker(ctx, firstFormatFound)
		}
	}

	s.firstFormatSearch.cursor = l.cursor
	if l.cursor.Done < len(masters) {
		return "", nil
	}
	return s.getOrSetFirstFormatMarker(ctx, firstFormatAbsent)
}

// getOrSetFirstFormatMarker returns the marker's value, after storing newValue if one is given.
func (s *Store) getOrSetFirstFormatMarker(ctx context.Context, newValue ...string) (string, error) {
	reply := s.client.Do(ctx, firstFormatMarkerScript.evalCommand(s.prefix+firstFormatMarkerKey, newValue))[0]
	return asString(reply.Value), reply.Err
}
