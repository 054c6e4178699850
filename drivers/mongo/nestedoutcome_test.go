package idemmongo_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestLateRetryRepeatsNestedWorkThatTheProgramsOwnTransactionRolledBack(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	a := newApp(t, at(t, testenv.Mongo))
	var passed, writes, jobs atomic.Int64
	a.store.SetAhead(func() time.Duration { return time.Duration(passed.Load()) })

	events := stores.Operation(t, "events", a.store, idem.AtLeastOnce)
	ship, err := idem.Later(events, "ship", idem.KeyOf(strings.Clone), func(context.Context, string) error { jobs.Add(1); return nil })
	testenv.Must(t, err)
	session, err := a.db.Client().StartSession()
	testenv.Must(t, err)
	defer session.EndSession(t.Context())

	orders := stores.Operation(t, "orders", a.store, idem.AtLeastOnce, idem.WithRetention(30*day))
	place := func(failure error) error {
		return idem.Do(t.Context(), "7", func(ctx context.Context) error {
			return testenv.ErrorOf(session.WithTransaction(ctx, func(ctx context.Context) (any, error) {
				writes.Store(0)
				write := func(context.Context) error { writes.Add(1); return nil }
				return nil, errors.Join(idem.Do(ctx, "7", write, a.exactly), ship(ctx, "7"), failure)
			}))
		}, idem.On(orders))
	}

	errRollBack := errors.New("the warehouse is down")
	if err := place(errRollBack); !errors.Is(err, errRollBack) {
		t.Fatalf("got %v, want the function's error", err)
	}
	testenv.Must(t, orders.Drain(t.Context()))
	passed.Add(int64(3 * day))
	testenv.Must(t, errors.Join(place(nil), events.ResumeOnce(t.Context()), events.Drain(t.Context())))
	if writes.Load() != 1 || jobs.Load() != 1 {
		t.Errorf("the retry made %d writes and ran %d jobs, want one of each", writes.Load(), jobs.Load())
	}
}
