package main

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem"
)

// debits is the part of a [shop] whose bank takes days.
type debits struct {
	debit      func(context.Context, string) (bool, error)
	collect    func(context.Context, string) error // a job that makes a debit
	stopAsking func()
}

// These are the keys of special debits.
const (
	lostReply = "lost reply" // it waits six hours for the bank's search
	inJob     = "in a job"
)

// startDebits does nothing if this process already started them.
func (s *shop) startDebits(t *testing.T) *debits {
	t.Helper()
	if s.debits != nil {
		return s.debits
	}
	op, err := idem.New("debits", s.store, idem.AtLeastOnce, s.opts...)
	noError(t, err)
	d := new(debits)
	d.debit, err = idem.Wrap(op, "debit", idem.KeyOf(strings.Clone), func(ctx context.Context, key string) (bool, error) {
		send := func(context.Context, string) (bool, error) {
			if key == lostReply {
				return false, errors.New("no response")
			}
			return false, &idem.Waiting{ID: key}
		}
		find := func(context.Context, string) (bool, bool, error) { return false, true, &idem.Waiting{ID: key} }
		return idem.StepWithLookup(ctx, "debit", idem.Provider{KeyPurpose: "provider", SearchLag: 4 * time.Hour}, send, find)
	}, idem.UntilDone())
	noError(t, err)
	jobs, err := idem.New("collections", s.store, idem.AtLeastOnce, s.opts...)
	noError(t, err)
	d.collect, err = idem.Later(jobs, "collect", idem.KeyOf(strings.Clone), func(ctx context.Context, key string) error {
		_, err := d.debit(ctx, key)
		return err
	})
	noError(t, err)
	unknownGauges, err := s.metrics.telemetry.ObserveUnknown(op, 5*time.Minute)
	noError(t, err)

	ctx, cancel := context.WithCancel(t.Context())
	var resuming sync.WaitGroup
	for _, op := range []*idem.Operation{op, jobs} {
		_, err = s.metrics.telemetry.ObserveLater(op)
		noError(t, err)
		resuming.Go(func() {
			if err := op.Resume(ctx); err != nil {
				t.Error(err)
			}
		})
	}
	d.stopAsking = func() { cancel(); resuming.Wait() }
	stopShop := s.stop
	s.debits, s.stop = d, func() {
		d.stopAsking()
		noError(t, errors.Join(unknownGauges.Unregister(), jobs.Drain(t.Context()), op.Drain(t.Context())))
		stopShop()
	}
	return d
}

// longWaits returns traffic in which debits begin at once, and nothing asks about them from the given minute on.
func longWaits(stopMinute int, keys ...string) func(*testing.T, *shop, int) {
	return func(t *testing.T, s *shop, minute int) {
		t.Helper()
		d := s.startDebits(t)
		if minute >= stopMinute {
			d.stopAsking()
		}
		for _, key := range keys {
			switch {
			case minute > 0:
			case key == inJob:
				noError(t, d.collect(t.Context(), key))
			default:
				_, _ = d.debit(t.Context(), key)
			}
		}
	}
}

func TestHealthyWaitFiresNoAlert(t *testing.T) {
	t.Parallel()
	const length = 25 * 60 // beyond the rerun window
	if firing := (timeline{length: length, restartInterval: 170, traffic: longWaits(length, "slow", lostReply, inJob)}).firingMinutes(t); len(firing) > 0 {
		t.Errorf("got alerts in these minutes: %v, want none", firing)
	}
}

func TestWaitFiresAnAlertIfNothingIsAsking(t *testing.T) {
	t.Parallel()
	const length = 5 * 60
	for name, c := range map[string]struct{ stopMinute, firesBy int }{
		"Resume never ran": {0, 17},
		"Resume stopped":   {3 * 60, 4*60 + 17}, // the longest pause is an hour
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			firing := timeline{length: length, traffic: longWaits(c.stopMinute, "slow")}.firingMinutes(t)
			wantOn(t, firing, "IdemCallsWaiting", c.firesBy, length)
			if len(firing) > 1 || firing["IdemCallsWaiting"][0] < c.stopMinute {
				t.Errorf("got the alerts %q from minute %d, want one after Resume stopped", slices.Sorted(maps.Keys(firing)), firing["IdemCallsWaiting"][0])
			}
		})
	}
}
