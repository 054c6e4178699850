package idemmongo_test

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"go.mongodb.org/mongo-driver/v2/event"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemmongo "github.com/idem-go/idem/drivers/mongo"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/testenv"
)

func listAll(t *testing.T, store *idemmongo.Store, p driver.ListParams) (records []driver.Record, pages int) {
	t.Helper()
	for {
		page, err := store.List(t.Context(), p)
		testenv.Must(t, err)
		records = append(records, page.Records...)
		pages++
		if page.Next == "" {
			return records, pages
		}
		p.After = page.Next
	}
}

func timeOut(context.Context) error { return context.DeadlineExceeded }

func TestFiltersLeaveOutOnlyCompletedRecordsAndOtherKeySpaces(t *testing.T) {
	t.Parallel()
	a := newApp(t, at(t, testenv.Mongo))

	// The server sorts scopes by their length first, so these key spaces are interleaved.
	names := []string{"pa", "pay", "paz", "3:pay", strings.Repeat("p", 170)}
	for _, name := range names {
		op := on(t, idem.Alias(name), a.store, idem.AtMostOnce)
		_ = call(t.Context(), "unknown", timeOut, op)
		for _, scope := range []string{"\x00", "\xff", "ab", "tenant", strings.Repeat("s", 300)} {
			testenv.Must(t, call(t.Context(), "paid", nothing, op, idem.WithScope(scope)))
			_ = call(t.Context(), "unknown", timeOut, op, idem.WithScope(scope))
		}
	}

	all, _ := listAll(t, a.store, driver.ListParams{Limit: 1000})
	for _, name := range names {
		keysOf := func(records []driver.Record) (keys []driver.Key) {
			for i := range records {
				if r := &records[i]; r.State != driver.StateCompleted && identity.NewKeySpace(name).Contains(r.Key.Scope) {
					keys = append(keys, r.Key)
				}
			}
			return keys
		}
		for _, p := range []driver.ListParams{{Limit: 1}, {Limit: 1, SkipCompleted: true}, {Limit: 3, SkipCompleted: true}} {
			p.KeySpace = name
			records, _ := listAll(t, a.store, p)
			if got, want := keysOf(records), keysOf(all); len(got) != 6 || !slices.Equal(got, want) {
				t.Errorf("%+v: got %q, want the six keys %q", p, got, want)
			}
		}
	}
}

func TestListDownloadsNoCompletedRecordsAndSkipsOtherKeySpaces(t *testing.T) {
	t.Parallel()
	var received atomic.Int64
	monitor := &event.CommandMonitor{Succeeded: func(_ context.Context, e *event.CommandSucceededEvent) { received.Add(int64(len(e.Reply))) }}
	store, err := idemmongo.Open(t.Context(), newDatabase(t, connect(t, at(t, testenv.Mongo).SetMonitor(monitor))))
	testenv.Must(t, err)

	const finished, resultSize = 40, 20_000
	op := on(t, "payouts", store, idem.AtMostOnce)
	result := func(context.Context) (string, error) { return strings.Repeat("x", resultSize), nil }
	for i := range finished {
		testenv.Must(t, testenv.ErrorOf(idem.Execute(t.Context(), strconv.Itoa(i), result, op)))
	}
	_ = call(t.Context(), "unknown", timeOut, op)

	received.Store(0)
	records, _ := listAll(t, store, driver.ListParams{SkipCompleted: true, Limit: 10})
	if len(records) != 1 || received.Load() > resultSize {
		t.Errorf("got %d records in %d bytes, want one record and none of the results", len(records), received.Load())
	}

	if _, pages := listAll(t, store, driver.ListParams{KeySpace: "refunds", SkipCompleted: true, Limit: 2}); pages > 3 {
		t.Errorf("listing an empty key space took %d pages, want at most 3", pages)
	}
}

func TestListDownloadsOnlyTheRecordsWithTheIDOrState(t *testing.T) {
	t.Parallel()
	var received atomic.Int64
	monitor := &event.CommandMonitor{Succeeded: func(_ context.Context, e *event.CommandSucceededEvent) {
		if batch, ok := e.Reply.Lookup("cursor", "firstBatch").ArrayOK(); ok {
			documents, _ := batch.Values()
			received.Add(int64(len(documents)))
		}
	}}
	store, err := idemmongo.Open(t.Context(), newDatabase(t, connect(t, at(t, testenv.Mongo).SetMonitor(monitor))))
	testenv.Must(t, err)

	op := on(t, "emails", store, idem.AtLeastOnce)
	for i := range 20 {
		_ = call(t.Context(), strconv.Itoa(i), timeOut, op) // releases the key
	}
	_ = call(t.Context(), "unknown", timeOut, on(t, "payouts", store, idem.AtMostOnce))

	for _, p := range []driver.ListParams{{ID: "1", Limit: 50}, {State: driver.StateUncertain, SkipCompleted: true, Limit: 50}} {
		received.Store(0)
		if records, _ := listAll(t, store, p); len(records) != 1 || received.Load() != 1 {
			t.Errorf("%+v: got %d records from %d documents, want one of each", p, len(records), received.Load())
		}
	}
	if records, _ := listAll(t, store, driver.ListParams{SkipCompleted: true, Limit: 50}); len(records) != 21 {
		t.Errorf("without a state, got %d records, want the released ones too", len(records))
	}
}
