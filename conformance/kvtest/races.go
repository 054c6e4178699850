package kvtest

import (
	"fmt"
	"slices"
	"time"
)

const (
	rounds   = 60
	racers   = 8
	raceTime = time.Minute // after which no further round begins
)

// rounds yields the numbers of the rounds of a race. A store that makes the losers wait gets fewer of them.
func (s *subject) rounds(yield func(int) bool) {
	start := time.Now()
	for round := range rounds {
		if time.Since(start) > raceTime {
			s.logf("the backend is slow, so the race was run %d times instead of %d", round, rounds)
			return
		}
		if !yield(round) {
			return
		}
	}
}

// race makes concurrent Puts with the given revision, and returns what the key has afterwards.
func (s *subject) race(key, revision string) (item, error) {
	winners := make([][]byte, racers)
	err := together(racers, func(i int) error {
		value := s.newValue()
		_, written, err := s.try(i, key, value, revision)
		if written {
			winners[i] = value
		}
		if err != nil && !isTimeout(err) {
			return fmt.Errorf("%w; if the store reports a conflict with another write, return false and no error", err)
		}
		return err
	})
	if err != nil {
		return item{}, err
	}

	winners = slices.DeleteFunc(winners, func(value []byte) bool { return value == nil })
	if len(winners) != 1 {
		return item{}, fmt.Errorf("%d of %d concurrent calls of Put(%q) with the revision %.40q returned true; want 1",
			len(winners), racers, key, revision)
	}
	return s.expect(key, winners[0], "after concurrent Puts")
}

func createIsAtomic(s *subject) error {
	for round := range s.rounds {
		if _, err := s.race(fmt.Sprint(someKey, round), ""); err != nil {
			return err
		}
	}
	return nil
}

func swapIsAtomic(s *subject) error {
	last, err := s.write(0, someKey, s.newValue(), "")
	if err != nil {
		return err
	}
	for range s.rounds {
		if last, err = s.race(someKey, last.revision); err != nil {
			return err
		}
	}
	return nil
}

func deleteIsAtomic(s *subject) error {
	for round := range s.rounds {
		key := fmt.Sprint(someKey, round)
		created, err := s.write(0, key, s.newValue(), "")
		if err != nil {
			return err
		}

		value := s.newValue()
		var written bool
		err = together(racers, func(i int) (err error) {
			if i == round%racers {
				_, written, err = s.try(i, key, value, created.revision)
			} else {
				_, err = s.tryDelete(i, key, created.revision)
			}
			return err
		})
		if err != nil {
			return err
		}

		if !written {
			value = nil
		}
		if _, err := s.expect(key, value, fmt.Sprintf("after concurrent Deletes and a Put that returned %v", written)); err != nil {
			return err
		}
	}
	return nil
}
