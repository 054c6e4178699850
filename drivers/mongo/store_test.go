package idemmongo_test

import (
	"sync"
	"testing"

	"github.com/idem-go/idem/driver"
	idemmongo "github.com/idem-go/idem/drivers/mongo"
	"github.com/idem-go/idem/internal/testenv"
)

func TestExampleRuns(t *testing.T) {
	a := newApp(t, at(t, testenv.Mongo))
	t.Setenv("MONGODB_URI", testenv.Backend(t, testenv.Mongo))
	t.Setenv("MONGODB_DATABASE", a.db.Name())
	Example()
	a.effects = a.db.Collection("orders")
	a.wantEffects("tea")
}

func TestBadArgumentsAreRefusedWithAdvice(t *testing.T) {
	t.Parallel()
	a := newApp(t, at(t, testenv.Mongo))
	testenv.Must(t, a.write("of the application")(t.Context()))

	_, err := idemmongo.New(nil)
	wantText(t, err, "client.Database")
	_, err = idemmongo.New(a.db, nil)
	wantText(t, err, "must not be nil")
	_, err = idemmongo.New(a.db.Client().Database("local"))
	wantText(t, err, "your application's database")

	for _, name := range []string{"", "a$b", "system.records", "effects"} {
		_, err = idemmongo.Open(t.Context(), a.db, idemmongo.WithCollection(name))
		wantText(t, err, "WithCollection")
	}
}

func TestProcessesCanMigrateAtTheSameTime(t *testing.T) {
	t.Parallel()
	onEachTopology(t, func(t *testing.T, a *app) {
		t.Helper()
		db := newDatabase(t, a.db.Client())
		var starts sync.WaitGroup
		for range 6 {
			starts.Go(func() {
				store, err := idemmongo.Open(t.Context(), db)
				if err == nil {
					_, err = store.Verify(t.Context(), driver.VerifyParams{})
				}
				wantError(t, err, nil)
			})
		}
		starts.Wait()
	})
}
