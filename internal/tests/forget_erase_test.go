package tests_test

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/bubbledb"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

const homeAddress = "7 Garden Row"

func lookUpAddress(ctx context.Context) (string, error) {
	return idem.Step(ctx, "look up", func(context.Context) (string, error) { return homeAddress, nil })
}

func TestForgetLeavesNoResultInTheStore(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.Durable, func(t *testing.T, name testenv.Name) {
		t.Helper()
		place := allstores.NewPlace(t, name)
		store := place.Open(t).Driver

		for _, retention := range []time.Duration{time.Hour, time.Millisecond} {
			op := stores.Operation(t, "orders", store, idem.AtLeastOnce, idem.WithRetention(retention))
			testenv.Must(t, testenv.ErrorOf(idem.Execute(t.Context(), "order-7", lookUpAddress, idem.On(op))))
			for found := retention < time.Hour; found; { // until the record has expired
				var err error
				_, found, err = op.Inspect(t.Context(), "order-7")
				testenv.Must(t, err)
			}
			if !place.Contains(t, []byte(homeAddress)) {
				t.Fatal("the store does not have the address before Forget")
			}

			testenv.Must(t, op.Forget(t.Context(), "order-7"))
			if place.Contains(t, []byte(homeAddress)) {
				t.Errorf("with a retention of %v, the store still has the address", retention)
			}
		}
	})
}

func TestForgetCancelsTheScheduledErasure(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.Durable, func(t *testing.T, name testenv.Name) {
		t.Helper()
		place := allstores.NewPlace(t, name)
		store := place.Open(t)
		isScheduled := func() bool {
			if store.DB != nil {
				return place.Contains(t, []byte("order-7"))
			}
			for _, node := range store.Redis.Nodes() {
				sets, err := node.Do(t.Context(), node.B().Keys().Pattern(place.Table+":~erase:*").Build()).AsStrSlice()
				if testenv.Must(t, err); len(sets) > 0 {
					return true
				}
			}
			return false
		}

		op := stores.Operation(t, "orders", store.Driver, idem.AtLeastOnce, idem.WithTombstone(idem.RetainForever))
		testenv.Must(t, idem.Do(t.Context(), "order-7", func(context.Context) error { return nil }, idem.On(op)))
		before := isScheduled()
		testenv.Must(t, op.Forget(t.Context(), "order-7"))
		if after := isScheduled(); !before || after {
			t.Errorf("got scheduled %v before Forget and %v after it, want true and false", before, after)
		}
	})
}

func TestForgetNeedsNoPermissionToDelete(t *testing.T) {
	t.Parallel()
	place := allstores.NewPlace(t, testenv.SQLite)
	store := place.Open(t)
	op := stores.Operation(t, "orders", store.Driver, idem.AtLeastOnce, idem.WithTombstone(idem.RetainForever))
	testenv.Must(t, idem.Do(t.Context(), "order-7", func(context.Context) error { return nil }, idem.On(op)))
	_, err := store.DB.ExecContext(t.Context(), "CREATE TRIGGER deny BEFORE DELETE ON "+place.Table+" BEGIN SELECT RAISE(ABORT, 'denied'); END")
	testenv.Must(t, err)

	testenv.Must(t, op.Forget(t.Context(), "order-7"))
	if place.Contains(t, []byte("order-7")) {
		t.Error("the erase task still has the key")
	}
}

func TestLaterCallsEraseAnExpiredResultAndKeepItsTombstone(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.Durable, func(t *testing.T, name testenv.Name) {
		t.Helper()
		for _, g := range allstores.Guarantees(name) {
			place := allstores.NewPlace(t, name)
			store := place.Open(t, idemsql.WithSweep(4)).Driver
			op := stores.Operation(t, "orders", store, g, idem.WithRetention(time.Millisecond), idem.WithTombstone(idem.RetainForever))
			order := func(key, address string) error {
				return testenv.ErrorOf(idem.Execute(t.Context(), key, func(context.Context) (string, error) { return address, nil }, idem.On(op)))
			}
			testenv.Must(t, order("order-7", homeAddress))

			for i := 0; place.Contains(t, []byte(homeAddress)); i++ {
				if i == 1000 {
					t.Fatalf("%v: the store still has the address after %d calls", g, i)
				}
				testenv.Must(t, order(strconv.Itoa(i), "elsewhere"))
			}
			if err := order("order-7", homeAddress); !errors.Is(err, idem.ErrKeyExpired) {
				t.Errorf("%v: got %v, want ErrKeyExpired", g, err)
			}
		}
	})
}

func TestPurgeInEachTickOfTheClockErasesAResultExactlyWhenItExpires(t *testing.T) {
	t.Parallel()
	const retention = 3 * time.Millisecond
	for _, g := range allstores.Guarantees(testenv.SQLite) {
		synctest.Test(t, func(t *testing.T) {
			db := sqlx.NewDb(bubbledb.New(t), "sqlite")
			store, err := idemsql.Open(t.Context(), db, idemsql.WithTable("records"))
			testenv.Must(t, err)
			op := stores.Operation(t, "orders", store, g, idem.WithRetention(retention), idem.WithTombstone(idem.RetainForever))
			order := func() error {
				return testenv.ErrorOf(idem.Execute(t.Context(), "order-7", func(context.Context) (string, error) { return homeAddress, nil }, idem.On(op)))
			}
			testenv.Must(t, order())

			for age := time.Duration(0); age <= 2*retention; age += time.Millisecond {
				testenv.Must(t, testenv.ErrorOf(store.Purge(t.Context(), driver.PurgeParams{Limit: 10})))
				erased := !allstores.TableContains(t, db, "records", []byte(homeAddress))
				expired := errors.Is(order(), idem.ErrKeyExpired)
				if want := age > retention; erased != want || expired != want {
					t.Errorf("%v after %v: got erased %v and expired %v, want both %v", g, age, erased, expired, want)
				}
				time.Sleep(time.Millisecond)
			}
		})
	}
}
