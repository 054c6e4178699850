package idemkv

import (
	"context"
	"encoding/hex"
	"strings"

	"github.com/idem-go/idem/internal/driverkit/record"
)

// scrubNextKeys repairs or deletes data that no index entry points to, which a crash or a very late
// write can leave behind. It checks the next few keys in each folder except the expiry index, so
// repeated calls eventually cover every key. No call's result depends on these repairs.
func (s *Store) scrubNextKeys(ctx context.Context) error {
	for _, round := range []struct {
		folder string
		keys   int
		visit  func(ctx context.Context, key string) error
	}{
		{unfinishedFolder, pageSize, s.scrubUnfinishedEntry},
		{recordFolder, maxConcurrentVisits, s.restoreIndexEntries},
		{stepLinkFolder, maxConcurrentVisits, s.scrubStepLink},
	} {
		keys, err := s.nextKeysToScrub(ctx, round.folder, round.keys)
		if err != nil {
			return err
		}
		_, err = visitConcurrently(ctx, keys, func(ctx context.Context, key string) (struct{}, error) { return struct{}{}, round.visit(ctx, key) })
		if err != nil {
			return err
		}
	}
	return nil
}

// nextKeysToScrub returns up to n of a folder's keys, continuing where the previous call left off
// and wrapping around at the end. Each process starts at a random key.
func (s *Store) nextKeysToScrub(ctx context.Context, folder string, n int) ([]string, error) {
	w := &s.sweeper
	w.mu.Lock()
	after, ok := w.scrubCursors[folder]
	w.mu.Unlock()
	if !ok {
		random := newNonce()
		after = folder + hex.EncodeToString(random[:])
	}

	keys, err := s.backend.scanPage(ctx, folder, after, n)
	if err == nil && len(keys) == 0 {
		keys, err = s.backend.scanPage(ctx, folder, folder, n)
	}
	if err != nil || len(keys) == 0 {
		return nil, err
	}
	keys = keys[:min(len(keys), n)]

	w.mu.Lock()
	defer w.mu.Unlock()
	w.scrubCursors[folder] = keys[len(keys)-1]
	return keys, nil
}

// scrubUnfinishedEntry cleans up an entry in the unfinished index if it's due and stale.
// [Store.Unfinished] does the same sooner, but only for the scopes that the application resumes.
func (s *Store) scrubUnfinishedEntry(ctx context.Context, key string) error {
	if !s.now().Reached(entryDueTime(key)) {
		return nil
	}
	_, err := s.readUnfinishedOrCleanUp(ctx, key)
	return err
}

// restoreIndexEntries rewrites a record whose index entries may be missing, since the write gives
// it new ones.
func (s *Store) restoreIndexEntries(ctx context.Context, key string) error {
	id, ok := parseID(strings.TrimPrefix(key, recordFolder))
	if !ok {
		return nil
	}
	_, err := updateRecord(ctx, s, id, func(seen *snapshot) (d updatePlan[struct{}], _ error) {
		if seen.mayLackIndexEntries(seen.clock) {
			d.next = &seen.storedRecord
			d.isCleanup = true
		}
		return d, nil
	})
	if isUnreadable(err) {
		return nil
	}
	return err
}

// scrubStepLink deletes a link that leads to no step, once its generation is over.
func (s *Store) scrubStepLink(ctx context.Context, key string) error {
	step, err := s.readLinkedStep(ctx, key)
	if err != nil || step.State != record.Free {
		return err
	}

	value, revision, err := s.backend.get(ctx, key)
	if err != nil {
		return err
	}
	parent, err := decodeEntry(value)
	_, generation, ok := parseStepLinkKey(key)
	if err != nil || !ok {
		return nil //nolint:nilerr // it is gone, or this program must not touch it
	}

	if needed, err := s.isStepNeeded(ctx, stepLink{parent: parent, generation: generation}); err != nil || needed {
		return err
	}
	return s.deleteKey(ctx, key, revision)
}
