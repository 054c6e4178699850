// Package weekend checks on any store that a dead letter outlasts a weekend, and doesn't stop a daily
// job.
package weekend

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

const (
	days = 3
	day  = 25 * time.Hour

	// Length is how far [Store.Check] moves the store's clock.
	Length = days * day
)

// Store is an empty store with a clock.
type Store struct {
	Driver  driver.Driver
	Advance func(time.Duration)

	InTransaction bool // enqueue the jobs in an ExactlyOnce function
	KeepsRollback bool // a transaction that rolls back leaves the dead letter that it would have replaced
}

type letter struct{ Key, Day string }

var errRollBack = errors.New("the order failed")

// office has a job handler that refuses every letter until it's repaired.
type office struct {
	op      *idem.Operation
	enqueue func(context.Context, []letter) error

	mu         sync.Mutex
	isRepaired bool
	runs       []letter
}

func (o *office) send(_ context.Context, l letter) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.runs = append(o.runs, l)
	if !o.isRepaired {
		return idem.Permanent(errors.New("no such mailbox"))
	}
	return nil
}

// wantRuns checks the runs since its last call.
func (o *office) wantRuns(t *testing.T, want ...letter) {
	t.Helper()
	testenv.Must(t, o.op.Drain(t.Context()))
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.runs) != len(want) || slices.ContainsFunc(want, func(l letter) bool { return !slices.Contains(o.runs, l) }) {
		t.Fatalf("got the runs %v, want %v", o.runs, want)
	}
	o.runs = nil
}

// Check fails two jobs on Friday, enqueues one of them again each day, and retries the other on Monday.
func (s Store) Check(t *testing.T) {
	t.Helper()
	o := &office{op: stores.Operation(t, "letters", s.Driver, idem.AtLeastOnce)}
	var err error
	o.enqueue, err = idem.LaterBatch(o.op, "send", idem.KeyOf(func(l letter) string { return l.Key }), o.send, idem.WithInputFingerprint())
	testenv.Must(t, err)

	invoice, digest := letter{"invoice", "Friday"}, letter{"digest", "Friday"}
	testenv.Must(t, s.enqueue(t, o, nil, invoice, digest))
	o.wantRuns(t, invoice, digest)
	for _, today := range []string{"Saturday", "Sunday", "Monday"} {
		s.Advance(day * 3 / 4)
		testenv.Must(t, s.enqueue(t, o, nil, digest))
		o.wantRuns(t)

		s.Advance(day / 4)
		digest.Day = today
		if s.KeepsRollback {
			if err := s.enqueue(t, o, errRollBack, digest); !errors.Is(err, errRollBack) {
				t.Fatalf("got %v, want the function's error", err)
			}
			s.wantDeadLetters(t, "digest", "invoice")
		}
		o.isRepaired = today == "Monday"
		testenv.Must(t, s.enqueue(t, o, nil, digest, digest))
		o.wantRuns(t, digest)
	}

	tools, listed := admin.New(s.Driver, nil), s.wantDeadLetters(t, "invoice")
	shown, err := tools.Show(t.Context(), listed[0].Stored)
	testenv.Must(t, err)
	testenv.Must(t, tools.Retry(t.Context(), shown, admin.Reason{Who: "ann", Why: "the mailbox exists now"}))
	testenv.Must(t, o.op.ResumeOnce(t.Context()))
	o.wantRuns(t, invoice)

	for _, key := range []string{"digest", "invoice"} {
		job := driver.Key{Scope: shown.Stored.Scope, ID: key}
		if input, err := engine.Inspect(t.Context(), s.Driver, engine.LastFailureKey(job)); err != nil || input.Found {
			t.Errorf("got %v, and the input of the %s is kept: %v; want it erased after a success", err, key, input.Found)
		}
	}
}

// enqueue rolls back its transaction if failure isn't nil.
func (s Store) enqueue(t *testing.T, o *office, failure error, letters ...letter) error {
	t.Helper()
	if !s.InTransaction {
		return o.enqueue(t.Context(), letters)
	}
	orders := stores.Operation(t, "orders", s.Driver, idem.ExactlyOnce)
	return idem.Do(t.Context(), rand.Text(), func(ctx context.Context) error { return cmp.Or(o.enqueue(ctx, letters), failure) }, idem.On(orders))
}

func (s Store) wantDeadLetters(t *testing.T, keys ...string) admin.FailedCalls {
	t.Helper()
	listed, err := admin.New(s.Driver, nil).DeadLetters(t.Context(), "letters", "send")
	testenv.Must(t, err)
	got := make([]string, len(listed))
	for i := range listed {
		got[i] = listed[i].Key
	}
	if slices.Sort(got); !slices.Equal(got, keys) {
		t.Fatalf("got the dead letters %q, want %q", got, keys)
	}
	return listed
}
