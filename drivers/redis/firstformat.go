package idemredis

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/wait"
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

// firstFormatDetector implements firstformat.Detector with a scan that's spread over many calls.
type firstFormatDetector struct {
	store  *Store
	result atomic.Pointer[string] // nil until it's known

	mu     sync.Mutex
	cursor listCursor
}

// MayHaveRecords returns true until it knows better, and scans about a thousand more keys on each
// call. The scan never finishes if the Redis user lacks the SCAN permission.
func (d *firstFormatDetector) MayHaveRecords(ctx context.Context) bool {
	if d.result.Load() == nil && d.mu.TryLock() {
		// Some clients ignore the context while a request hangs. After an error, a later call searches again.
		_, _ = wait.Request(ctx, func() (string, error) {
			defer d.mu.Unlock()

			answer, err := d.search(ctx)
			if err != nil && isRefusedCommand(err) {
				answer = firstFormatSearchDenied
			}
			if answer != "" {
				d.result.Store(&answer)
			}
			return answer, err
		})
	}

	answer := d.result.Load()
	return answer == nil || *answer != firstFormatAbsent
}

// Recognizes accepts any record once the store is known to have used the first format. Until that's
// known either way, it decides from r's bytes, and returns an error if they're ambiguous.
func (d *firstFormatDetector) Recognizes(ctx context.Context, r driver.Record) (bool, error) {
	if known := d.result.Load(); known != nil && *known != firstFormatSearchDenied {
		return *known == firstFormatFound, nil
	}

	probe := sendScripts(ctx, d.store.client, []scriptRequest{firstFormatProbeScript.request(d.store.redisKey(r.Key))})[0]
	if probe.Err != nil {
		return false, probe.Err
	}
	// Read the marker after the record. A process sets the marker before it rewrites a first-format
	// record, so if the probe saw a rewritten one, the marker is already set.
	var found []string
	if probe.Value == int64(1) {
		found = []string{firstFormatFound}
	}
	answer, err := d.getOrSetMarker(ctx, found...)

	switch {
	case err != nil:
		return false, err
	case answer != "":
		d.result.Store(&answer)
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

// search scans the next batch of keys. It returns "" if the search isn't finished yet.
func (d *firstFormatDetector) search(ctx context.Context) (string, error) {
	if answer, err := d.getOrSetMarker(ctx); answer != "" || err != nil {
		return answer, err
	}
	masters, err := d.store.masters(ctx)
	if err != nil {
		return "", err
	}

	l := &pageReader{Store: d.store, params: driver.ListParams{Limit: maxScanCount}, cursor: d.cursor, masters: masters}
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
	for _, reply := range sendScripts(ctx, d.store.client, probes) {
		if reply.Err != nil {
			return "", reply.Err
		}
		if reply.Value == int64(1) {
			return d.getOrSetMarker(ctx, firstFormatFound)
		}
	}

	d.cursor = l.cursor
	if l.cursor.Done < len(masters) {
		return "", nil
	}
	return d.getOrSetMarker(ctx, firstFormatAbsent)
}

// getOrSetMarker returns the marker's value, after storing newValue if one is given.
func (d *firstFormatDetector) getOrSetMarker(ctx context.Context, newValue ...string) (string, error) {
	reply := d.store.client.Do(ctx, firstFormatMarkerScript.evalCommand(d.store.prefix+firstFormatMarkerKey, newValue))[0]
	return asString(reply.Value), reply.Err
}
