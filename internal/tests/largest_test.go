package tests_test

import (
	"context"
	"errors"
	"math"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemkv "github.com/idem-go/idem/drivers/kv"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	idemredis "github.com/idem-go/idem/drivers/redis"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/kvmem"
	"github.com/idem-go/idem/internal/testenv/operations"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemqueue"
)

// People pass the largest integer to mean "no limit," and any arithmetic on it overflows.

func TestStoresAndOperationsAcceptTheLargestInteger(t *testing.T) {
	t.Parallel()
	t.Run("memory", func(t *testing.T) {
		t.Parallel()
		checkLargestLimits(t, stores.Memory(t, idemmemory.WithMaxRecords(math.MaxInt)))
	})
	for name, kind := range kvmem.Kinds {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store, err := idemkv.New(&kvmem.Backend{Kind: kind}, idemkv.WithMaxValueSize(math.MaxInt))
			testenv.Must(t, err)
			checkLargestLimits(t, store)
		})
	}
	allstores.Each(t, allstores.Durable, func(t *testing.T, name testenv.Name) {
		t.Helper()
		checkLargestLimits(t, allstores.NewPlace(t, name).Open(t, idemsql.WithSweep(math.MaxInt)).Driver)
	})
}

func checkLargestLimits(t *testing.T, store driver.Driver) {
	t.Helper()
	op := stores.Operation(t, "payments", store, idem.AtLeastOnce, idem.WithMaxResultSize(math.MaxInt), idem.WithLocalCache(math.MaxInt))
	for _, result := range []string{"first", "second"} {
		got, err := idem.Execute(t.Context(), "k", func(context.Context) (string, error) { return result, nil }, idem.On(op))
		if err != nil || got != "first" {
			t.Errorf("the %s call returned %q, %v; want the first result", result, got, err)
		}
	}

	_, err := store.(driver.Purger).Purge(t.Context(), driver.PurgeParams{Limit: math.MaxInt})
	testenv.Must(t, err)

	var records []driver.Record
	for params := (driver.ListParams{Limit: math.MaxInt, MaxOutcome: math.MaxInt}); ; {
		page, err := store.(driver.Lister).List(t.Context(), params)
		testenv.Must(t, err)
		records = append(records, page.Records...)
		if page.Next == "" {
			break
		}
		params.After = page.Next
	}
	if len(records) == 0 || len(records[0].Outcome) == 0 {
		t.Fatalf("List returned %+v, want the record with its outcome", records)
	}

	_, err = store.(driver.Resumer).Unfinished(t.Context(), driver.UnfinishedParams{Scope: records[0].Key.Scope, Limit: math.MaxInt})
	testenv.Must(t, err)
}

func TestRedisOptionsRefuseTheLargestInteger(t *testing.T) {
	t.Parallel()
	place := allstores.NewPlace(t, testenv.Redis)
	client := place.Open(t).Redis
	_, err := idemredis.New(client, idemredis.WithMaxOutcome(math.MaxInt))
	testenv.WantMessage(t, err, "invalid WithMaxOutcome")

	store, err := idemredis.New(client, idemredis.WithPrefix(place.Table+":"), idemredis.WithWaitReplicas(math.MaxInt, time.Millisecond))
	testenv.Must(t, err)
	op := stores.Operation(t, "payments", store, idem.AtLeastOnce)
	operations.WantError(t, idem.Do(t.Context(), "k", func(context.Context) error { return nil }, idem.On(op)), idem.ErrStore)
}

func TestMaxFailuresAcceptsTheLargestInteger(t *testing.T) {
	t.Parallel()
	handle, err := idemqueue.Handler(operations.MemoryOperation(t, idem.AtLeastOnce), "ship", idem.KeyOf(func(id string) string { return id }),
		func(context.Context, string) error { return errors.New("the warehouse is down") }, idemqueue.WithMaxFailures(math.MaxInt))
	testenv.Must(t, err)
	for range 2 {
		if got := handle(t.Context(), "7"); got.Action != idemqueue.Retry {
			t.Errorf("got %+v, want a retry", got)
		}
	}
}
