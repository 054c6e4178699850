package conformance

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/idem-go/idem/driver"
)

// Many stores keep a record's deletion time apart from the record, as an indexed column or a TTL.
// If a write gets that time wrong, every response is correct until the record suddenly disappears.
// To catch this, a case plays many stories on one store, then moves the clock to just before each
// record's end, purges, and checks that the record is intact.

const (
	day  = 24 * time.Hour
	year = 365 * day

	// century stands in for RetainForever where the contract allows only a finite duration. The
	// engine sends it too.
	century = 100 * year
	// horizon is how far a case moves the clock. A record that has to last longer is checked at
	// that time.
	horizon = 30 * year

	// storyPause separates the two parts of a story. It ends a lease of longDuration, and is well
	// below FenceMemory.
	storyPause = 4 * time.Minute
	// formerLife is the retention in a story's first part. It's shorter than any of lifeSpans, so a
	// write that keeps the earlier deletion time loses its record.
	formerLife = 25 * time.Minute

	minutesLong = 47*time.Minute + 53*time.Second        // more than 2^31 µs
	monthsLong  = 61*day + 11*time.Hour + 29*time.Minute // more than 2^32 ms
	yearsLong   = 27*year + 5*time.Hour + 23*time.Minute // more than some stores' longest TTL
)

// lifeSpans are the durations that a story is played with. They aren't round, so that rounding down
// shows.
var lifeSpans = []time.Duration{minutesLong, monthsLong, yearsLong, driver.RetainForever}

// story is a sequence of calls for one key.
type story struct {
	name  string
	needs needs           // in addition to the case's; the story is skipped if one isn't met
	spans []time.Duration // defaults to lifeSpans

	before func(k *storyKey)                  // runs storyPause before write; may be nil
	write  func(k *storyKey, d time.Duration) // makes the record last for d, and calls expectFor
}

// checkpoint is a condition that a key has to meet until a certain time.
type checkpoint struct {
	key   *storyKey
	until time.Duration // on the suite.elapsed clock
	check func() error
}

// playStories returns a case that plays each story with each of its durations.
func playStories(lists ...[]story) func(*suite) {
	return func(s *suite) {
		keys := s.newStoryKeys(slices.Concat(lists...))
		for _, k := range keys {
			k.beganAt = s.elapsed()
			if k.story.before != nil {
				k.play(func() { k.story.before(k) })
			}
		}
		s.waitForExpiry(storyPause)

		var checkpoints []checkpoint
		for _, k := range keys {
			k.writtenAt = s.elapsed()
			k.play(func() { k.story.write(k, k.span) })
			checkpoints = append(checkpoints, k.checkpoints...)
		}
		s.visitCheckpoints(checkpoints)
	}
}

// newStoryKeys returns a key for each story and duration. Two handles take turns, because a harness
// may configure its peers differently, for example to write in batches. Each key is checked through
// the handle that didn't write it.
func (s *suite) newStoryKeys(stories []story) (keys []*storyKey) {
	handles := s.openHandles(2)
	for i, st := range stories {
		if st.needs.firstUnmet(s) != "" {
			continue
		}
		spans := st.spans
		if spans == nil {
			spans = lifeSpans
		}
		for j, span := range spans {
			keys = append(keys, &storyKey{
				story: st, span: span, writer: s.onHandle(handles[(i+j)%2]), reader: s.onHandle(handles[(i+j+1)%2]),
				key: driver.Key{Scope: fmt.Sprint("story ", len(keys)), ID: fmt.Sprint("key ", len(keys))},
			})
		}
	}
	return keys
}

// onHandle returns a copy of the suite that sends its calls to d. Only the original may read or
// move the clock.
func (s *suite) onHandle(d driver.Driver) *suite {
	other := *s
	other.d = d
	return &other
}

// visitCheckpoints makes each check shortly before its time, after a purge.
func (s *suite) visitCheckpoints(checkpoints []checkpoint) {
	slices.SortStableFunc(checkpoints, func(a, b checkpoint) int { return cmp.Compare(a.until, b.until) })

	margin := 15 * time.Second << min(max(s.try-1, 0), 4) // time for the requests, which grows after a slow attempt
	for _, c := range checkpoints {
		until := c.until - s.caps.MaxClockSkew
		if left := until - s.elapsedAtMost(); left > 2*margin {
			s.advance(left - margin)
			s.purgeIfPossible()
		}

		c.key.play(func() {
			if err := c.check(); err != nil {
				s.reportMissingRecordf(until, "%v: %v after the write, %v", c.key, (s.elapsed() - c.key.writtenAt).Round(time.Second), err)
			}
		})
		if s.wantsAnotherTry {
			return
		}
	}
}

// purgeIfPossible deletes and erases everything that the driver considers expired, if it's a
// Purger.
func (s *suite) purgeIfPossible() {
	if isPurger.isMet(s) {
		s.purgeInBatchesOf(100)
	}
}
