package mongodb

import (
	"testing"

	"github.com/idem-go/idem/conformance"
	"github.com/idem-go/idem/conformance/histories"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/integration/internal/mongotest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

func TestHistoriesKeepTheRulesOfDrivers(t *testing.T) {
	t.Parallel()

	allstores.Each(t, mongotest.Servers, func(t *testing.T, name testenv.Name) {
		t.Helper()

		url := testenv.Backend(t, name)
		collection := mongotest.Name(t, mongotest.Connect(t, url))
		open := func() driver.Driver { return mongotest.Store(t, mongotest.Connect(t, url), collection) }

		histories.Check(t, conformance.Harness{
			Open: func(testing.TB) driver.Driver { return open() },
			Peer: func(testing.TB, driver.Driver) driver.Driver { return open() },
		}, histories.Options{Histories: testenv.Size(30, 1_000)})
	})
}
