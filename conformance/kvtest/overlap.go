package kvtest

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"time"
)

// These checks read while a write is in progress, to catch the states that a store passes through.

const (
	concurrentReaders = 3
	// eagerReads is how often a reader repeats without a pause, because a write may be half done for only microseconds.
	eagerReads = 100
)

// readDuring calls write once, and keeps calling read in several goroutines until write returns.
func readDuring(write func() error, read func(handle int) error) error {
	written := make(chan struct{})
	var readersStarted sync.WaitGroup
	readersStarted.Add(concurrentReaders)

	return runConcurrently(concurrentReaders+1, func(i int) error {
		if i == concurrentReaders {
			defer close(written)
			readersStarted.Wait()
			return write()
		}

		readersStarted.Done()
		began := time.Now()
		for reads := 0; ; reads++ {
			if err := read(i); err != nil {
				return err
			}

			// Growing pauses cover the whole of a slow write without flooding the store.
			var pause time.Duration
			if reads >= eagerReads {
				pause = max(time.Since(began)/20, 10*time.Microsecond)
			}
			runtime.Gosched()
			select {
			case <-written:
				return nil
			case <-time.After(pause):
			}
		}
	})
}

func (v versionedValue) equal(other versionedValue) bool {
	return v.revision == other.revision && bytes.Equal(v.value, other.value)
}

func (v versionedValue) String() string {
	return fmt.Sprintf("%s with the revision %.40q", describeValue(v.value), v.revision)
}

// expectWholeVersions calls write, which changes testKey and returns its new version, and checks that
// each Get in the meantime returns either that version or the old one.
func (s *backendUnderTest) expectWholeVersions(old versionedValue, request string, write func() (versionedValue, error)) (versionedValue, error) {
	var next versionedValue
	var seen [concurrentReaders][]versionedValue
	err := readDuring(func() (err error) {
		next, err = write()
		return err
	}, func(reader int) error {
		got, err := s.get(reader, testKey)
		if err != nil {
			return fmt.Errorf("during %s, %w", request, err)
		}
		if !slices.ContainsFunc(seen[reader], got.equal) {
			seen[reader] = append(seen[reader], got)
		}
		return nil
	})
	if err != nil {
		return next, err
	}

	for _, got := range slices.Concat(seen[:]...) {
		if !got.equal(old) && !got.equal(next) {
			return next, fmt.Errorf("during %s, Get(%q) returned %v, although the key had %v before, and %v afterward", request, testKey, got, old, next)
		}
	}
	return next, nil
}

// getIsAtomic catches a write that changes a value in place or in chunks, and a Get that reads the revision separately.
func getIsAtomic(s *backendUnderTest) error {
	for round := range s.raceRounds {
		size := 2 << 10
		if round%10 == 0 {
			size = 256 << 10 // several pages or chunks
		}
		size = min(size, s.maxValueSize)

		var current versionedValue
		var err error
		for _, request := range []string{"a Put of a missing key", "a Put with the current revision"} {
			word := s.newValue()
			value := bytes.Repeat(word, size/len(word))
			current, err = s.expectWholeVersions(current, request, func() (versionedValue, error) {
				return s.putAndVerify(round, testKey, value, current.revision)
			})
			if err != nil {
				return err
			}
		}

		_, err = s.expectWholeVersions(current, "a Delete", func() (versionedValue, error) {
			return versionedValue{}, s.deleteAndVerify(testKey, current.revision)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// refusedWriteIsInvisible catches a store that writes first, and undoes the write if the revision was wrong.
func refusedWriteIsInvisible(s *backendUnderTest) error {
	versions, err := s.writeVersions(testKey, 2)
	if err != nil {
		return err
	}
	outdated, current := versions[0], versions[1]

	for round := range s.raceRounds {
		_, err := s.expectWholeVersions(current, "writes with a wrong revision", func() (versionedValue, error) {
			for _, revision := range []string{"", outdated.revision} {
				if err := s.expectPutRefused(testKey, revision, current.value, "the key has another revision"); err != nil {
					return current, err
				}
			}
			_, err := s.tryDelete(round, testKey, outdated.revision)
			return current, err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// scanSurvivesWrites catches a Put that removes its key from an index before adding it again, and a
// Scan that loses its place when an earlier key is deleted.
func scanSurvivesWrites(s *backendUnderTest) error {
	const replacedKey, passingKey = "e/15", "e/0"
	keys := make([]string, 12)
	for i := range keys {
		keys[i] = fmt.Sprint("e/", 10+i)
	}
	if err := s.createKeys(keys); err != nil {
		return err
	}
	replaced, err := s.get(0, replacedKey)
	if err != nil {
		return err
	}

	for round := range s.raceRounds {
		passing, err := s.putAndVerify(round, passingKey, s.newValue(), "")
		if err != nil {
			return err
		}
		err = readDuring(func() (err error) {
			if err := s.deleteAndVerify(passingKey, passing.revision); err != nil {
				return err
			}
			replaced, err = s.putAndVerify(round, replacedKey, s.newValue(), replaced.revision)
			return err
		}, func(reader int) error {
			return s.expectScanToInclude(reader, "e/", 5, keys)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
