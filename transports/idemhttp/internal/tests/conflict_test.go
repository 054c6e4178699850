package tests_test

import (
	"io"
	"net/http"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/outage"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/suites/rules"
)

func TestResponseOfARunThatWasRolledBackIsNotSent(t *testing.T) {
	t.Parallel()
	sqlite := allstores.Open(t, testenv.SQLite)
	on := func(d driver.Driver) rules.Setup {
		return rules.Setup{Guarantee: idem.ExactlyOnce, Open: func(*testing.T) driver.Driver { return d }}
	}
	answering := func(body string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, body) }
	}
	other := on(sqlite).Serve(t)
	other.Handler = answering("the other's")
	v := on(outage.Conflicting(sqlite, func() { other.Send(rules.Request{Key: "k"}) })).Serve(t)
	v.Handler = answering("rolled back")
	a := v.Send(rules.Request{Key: "k"})
	if a.Body != "the other's" || a.Header.Get("Idempotency-Replayed") != "true" || v.Runs.Load() != 1 {
		t.Errorf("got %+v after %d runs, want the replayed response of the other call", a, v.Runs.Load())
	}
}
