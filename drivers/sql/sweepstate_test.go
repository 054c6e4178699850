package idemsql

import (
	"testing"
	"testing/synctest"
	"time"
)

var someCursor = sweepCursor{records: 7, links: 8, reminders: 9}

func TestSweepLooksBackAfterAQuietMinute(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var s sweeps
		s.advance(s.start(), someCursor)
		if got := s.start(); got != someCursor {
			t.Errorf("the second sweep begins at %v, want %v", got, someCursor)
		}
		time.Sleep(lookBackAfter)
		if got := s.start(); got != (sweepCursor{}) {
			t.Errorf("a minute later, a sweep begins at %v, want the earliest row", got)
		}
	})
}

func TestOverlappingSweepDoesNotHideWhatAnotherHasFound(t *testing.T) {
	t.Parallel()
	var s sweeps
	s.advance(s.start(), someCursor)
	overlapping := s.start()

	found := sweepCursor{records: 1, links: 8, reminders: 9}
	s.advance(sweepCursor{}, found)
	s.advance(overlapping, sweepCursor{records: 10, links: 10, reminders: 10})
	if got := s.start(); got != found {
		t.Errorf("the next sweep begins at %v, want %v", got, found)
	}
}

func TestSweepsGoOnAtTheirCursorAMinuteAfterASlowOne(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var s sweeps
		s.advance(s.start(), someCursor)
		s.pause()
		time.Sleep(sweepPause - time.Second)
		if s.begin(20) {
			t.Error("a sweep has begun during the pause")
		}
		time.Sleep(time.Second)
		if began, from := s.begin(20), s.start(); !began || from != someCursor {
			t.Errorf("after the pause, begin returned %v and start %v, want true and %v", began, from, someCursor)
		}
	})
}

func TestSweepsOverlapInHalfOfThePool(t *testing.T) {
	t.Parallel()
	for size, want := range map[int]int{1: 1, 3: 1, 20: 10, 0: 100} {
		var s sweeps
		got := 0
		for got < 100 && s.begin(size) {
			got++
		}
		if got != want {
			t.Errorf("%d of 100 sweeps have begun in a pool of %d, want %d", got, size, want)
		}
	}
}
