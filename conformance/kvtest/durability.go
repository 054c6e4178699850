package kvtest

import (
	"fmt"
	"slices"
	"time"
)

// settlingTime is how long a write has to last. It lets a store apply, or drop, what it only queued.
const settlingTime = time.Second

// writesAreKept catches writers of different keys that overwrite each other, as when each saves a
// copy of one file, and a store that evicts keys or drops a write after acknowledging it.
func writesAreKept(s *backendUnderTest) error {
	keyOf := func(i int) string { return fmt.Sprint(testKey, i) }
	values := make([][]byte, manyKeys)
	err := runConcurrently(concurrentWriters, func(writer int) error {
		for i := writer; i < len(values); i += concurrentWriters {
			values[i] = s.newValue()
			if err := s.create(writer, keyOf(i), values[i]); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}

	time.Sleep(settlingTime)
	return runConcurrently(concurrentReaders, func(reader int) error {
		for i := reader; i < len(values); i += concurrentReaders {
			if _, err := s.expectValue(keyOf(i), values[i], "a while after concurrent Puts of different keys"); err != nil {
				return err
			}
		}
		return nil
	})
}

// writesSurviveReopening catches a backend that keeps writes, or the counter for its revisions, in memory.
func writesSurviveReopening(s *backendUnderTest) error {
	const createdKey, replacedKey, deletedKey = "r/created", "r/replaced", "r/deleted"
	replaced, err := s.writeVersions(replacedKey, 3)
	if err != nil {
		return err
	}
	deleted, err := s.putAndVerify(0, deletedKey, s.newValue(), "")
	if err != nil {
		return err
	}
	if err := s.deleteAndVerify(deletedKey, deleted.revision); err != nil {
		return err
	}
	created, err := s.putAndVerify(0, createdKey, s.newValue(), "")
	if err != nil {
		return err
	}

	s.reopen()

	if _, err := s.expectValue(createdKey, created.value, "after a Put and Reopen"); err != nil {
		return err
	}
	if _, err := s.expectValue(deletedKey, nil, "after a Delete and Reopen"); err != nil {
		return err
	}
	current, err := s.expectValue(replacedKey, replaced[2].value, "after several Puts and Reopen")
	if err != nil {
		return err
	}
	if err := s.expectScan(0, "r/", "r/", 100, []string{createdKey, replacedKey}); err != nil {
		return fmt.Errorf("after Reopen, %w", err)
	}

	if current, err = s.putAndVerify(0, replacedKey, s.newValue(), current.revision); err != nil {
		return fmt.Errorf("after Reopen, %w", err)
	}
	if slices.ContainsFunc(replaced, func(old versionedValue) bool { return old.revision == current.revision }) {
		return fmt.Errorf("after Reopen, a new value of %q got the revision %.40q, which an earlier one had; store the counter too",
			replacedKey, current.revision)
	}
	return nil
}
