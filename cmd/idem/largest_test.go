package main

import (
	"math"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/stores"
)

var largestInteger = strconv.Itoa(math.MaxInt)

func TestListAcceptsTheLargestInteger(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	attempt(t, operation(t, open(t, address), "payments", idem.AtLeastOnce), "k", nil)
	r := command(t, "list", "--json", "--limit", largestInteger, "--scan", largestInteger, "--store", address)
	if len(parse[listJSON](t, r).Records) != 1 {
		t.Errorf("got %+v, want one record", r)
	}
}

func TestServeAcceptsTheLargestInteger(t *testing.T) {
	t.Parallel()
	service := upstream(t)
	p := start(t, "--upstream", service, "--max-body", largestInteger, "--max-response", largestInteger, "--store-connections", largestInteger)
	first, retry := p.post("/pay", "k", "{}"), p.post("/pay", "k", "{}")
	if runs := arrived(t, service, "/pay"); runs != "1" || retry.body != first.body {
		t.Errorf("got %+v and %+v after %s runs, want one run and its replay", first, retry, runs)
	}
}

func TestConnectionLimitAcceptsTheLargestInteger(t *testing.T) {
	t.Parallel()
	everyStore(t, func(t *testing.T, address string, name idem.Alias) {
		t.Helper()
		store, err := stores.Open(t.Context(), address, stores.Options{MaxConnections: math.MaxInt})
		testenv.Must(t, err)
		defer func() { testenv.Must(t, store.Close()) }()

		op := operation(t, store.Driver, name, idem.AtLeastOnce)
		for _, want := range []int{1, 0} {
			if _, runs, err := pay(t, op, "k", nil); err != nil || runs != want {
				t.Errorf("got %d runs and %v, want %d and no error", runs, err, want)
			}
		}
	})
}

func TestProbeRefusesTheLargestIntegerBeforeItSendsARequest(t *testing.T) {
	t.Parallel()
	api := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("got a request, want none") }))
	defer api.Close()
	if r := command(t, "probe", api.URL, "--yes", "--parallel", largestInteger); r.status == 0 || !strings.Contains(r.stderr, "invalid --parallel") {
		t.Errorf("got %+v, want an error about --parallel", r)
	}
}
