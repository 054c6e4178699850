package idemkv

import (
	"context"
	"encoding/hex"
	"strings"

	"github.com/idem-go/idem/internal/record"
)

// scrubNextKeys checks the next few keys of each folder except the expiry index, so that repeated calls cover all keys. It repairs
// or deletes the data that no index entry points to, which is left if a process has died or a write has arrived very late. No
// call's result depends on these repairs.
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

// nextKeysToScrub returns up to n keys of a folder that follow those of the last call. After the last key, it wraps around. Each
// process starts at a random key.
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

// scrubUnfinishedEntry cleans up an entry of the index of unfinished keys, if the entry is due and out of date. [Store.Unfinished]
// does the same sooner, but only for the scopes that a program resumes.
func (s *Store) scrubUnfinishedEntry(ctx context.Context, key string) error {
	if !s.now().Reached(entryDueTime(key)) {
		return nil
	}
	_, err := s.readUnfinishedOrCleanUp(ctx, key)
	return err
}

// restoreIndexEntries rewrites a record whose index entries may be missing, because each write creates new entries.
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

// scrubStepLink deletes a link that leads to no step, once its generation has ended.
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
