package idemkv

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
)

// overdue is how long an entry of the expiry index must have been due before Verify warns.
const overdue = 24 * time.Hour

var errRefused = errors.New("idemkv: the backend refuses to create a key that does not exist: test it with package kvtest")

// Verify implements [driver.Verifier]. It writes and deletes a key, and returns an error that wraps [driver.ErrUnfit] if
// the backend does not compare revisions. It warns if expired records are not deleted. It cannot see whether the backend
// keeps its writes in a crash.
func (s *Store) Verify(ctx context.Context, _ driver.VerifyParams) (res driver.VerifyResult, err error) {
	kind, err := s.probe(ctx)
	if err != nil {
		return res, err
	}
	if kind == revisionsComeBack {
		res.Warnings = append(res.Warnings, "The revisions of the backend start again after a deletion, so each expired record leaves "+
			"a small marker for ever. To have records deleted, let the backend compare the value itself, or a random revision.")
	}

	s.sweeper.mu.Lock()
	failure := s.sweeper.failure
	s.sweeper.mu.Unlock()
	if failure != nil {
		res.Warnings = append(res.Warnings, fmt.Sprintf("The last sweep for expired records has failed: %v.", failure))
	}

	first, err := s.backend.page(ctx, expiryFolder, expiryFolder, 1)
	if err != nil {
		return driver.VerifyResult{}, err
	}
	if len(first) > 0 && s.now().Reached(dueOf(first[0]).Add(span(overdue))) {
		res.Warnings = append(res.Warnings, fmt.Sprintf("The index entry %s has been due for more than a day. Call Purge. "+
			"If the entry stays, it or its record is damaged, or has a newer format.", first[0]))
	}
	return res, nil
}

// revisionKind says what happens to the revisions of a key that is deleted and created again.
type revisionKind int

const (
	revisionsAreUnique revisionKind = iota
	revisionsComeBack
)

// revisionKind returns what a probe has found out.
func (s *Store) revisionKind(ctx context.Context) (revisionKind, error) {
	if known := s.revisions.Load(); known != nil {
		return *known, nil
	}
	return s.probe(ctx)
}

// probe creates and deletes a key twice, and compares its revisions. The key is an index entry without a record, so a
// sweep deletes it if this process dies.
func (s *Store) probe(ctx context.Context) (revisionKind, error) {
	key := newEntryKey(expiryFolder, s.now().Now)
	var revisions [2]string
	for i := range revisions {
		var err error
		if revisions[i], err = s.createAndDelete(ctx, key); err != nil {
			return revisionsComeBack, err
		}
	}

	kind := revisionsAreUnique
	if revisions[0] == revisions[1] {
		kind = revisionsComeBack
	}
	s.revisions.Store(&kind)
	return kind, nil
}

// createAndDelete returns the revision that the key has had. It checks the backend on the way.
func (s *Store) createAndDelete(ctx context.Context, key string) (revision string, err error) {
	nobody := recordID(strings.Repeat("0", idLength))
	value := encodeEntry(nobody)
	for _, v := range [][]byte{value, encodeEntry(nobody)} { // the second write has to fail
		if _, _, err := s.backend.put(ctx, key, v, ""); err != nil {
			return "", err
		}
	}

	got, revision, err := s.backend.get(ctx, key)
	if err != nil {
		return "", err
	}
	if !bytes.Equal(got, value) {
		return "", fmt.Errorf("%w: the backend does not return the value that has created a key: test it with package kvtest", driver.ErrUnfit)
	}
	_, err = s.backend.delete(ctx, key, revision)
	return revision, err
}
