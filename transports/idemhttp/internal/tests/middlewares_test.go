package tests_test

import (
	"fmt"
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

func TestRepeatedTransactionGetsTheSameRequest(t *testing.T) {
	t.Parallel()
	s := rules.Setup{Guarantee: idem.ExactlyOnce, Open: func(t *testing.T) driver.Driver {
		t.Helper()
		return outage.Conflicting(allstores.Open(t, testenv.SQLite), func() {})
	}}
	v := s.Serve(t)
	v.Handler = func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "%s %s %s", r.URL.Path, r.Header.Get("X-Token"), body)
		r.URL.Path = "/"
		r.Header.Del("X-Token")
		w.Header().Add("Link", "</a.css>")
		w.WriteHeader(http.StatusEarlyHints)
	}
	a := v.Send(rules.Request{Key: "k", Body: "500", Header: http.Header{"X-Token": {"t"}}})
	if a.Body != "/payments t 500" || v.Runs.Load() != 2 || len(a.Header["Link"]) > 1 {
		t.Errorf("got %+v after %d runs, want the unchanged request in the second run", a, v.Runs.Load())
	}
}
