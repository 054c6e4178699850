package comparison_test

import (
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/gin-gonic/gin"
	fiberlog "github.com/gofiber/fiber/v3/log"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
)

func TestMain(m *testing.M) {
	gin.SetMode(gin.ReleaseMode)
	slog.SetDefault(quiet)
	fiberlog.SetOutput(io.Discard)
	testenv.UseMemory()
	m.Run()
}

var quiet = slog.New(slog.DiscardHandler)

type protection = func(http.Handler) http.Handler

// kit describes a router whose middlewares have the type M, and whose handlers have the type H.
type kit[M, H any] struct {
	middlewares map[string]func() M
	handlers    map[string]H // the ways to answer or to fail
	adapter     func(protection) M
	// build returns an application with recovery and a middleware that fills in seen, then the
	// chain, then a route for each handler.
	build func(seen *observation, chain []M, handlers map[string]H) application
}

// unrouted is the name of a handler that no application has.
const unrouted = "no route"

// combination is one request.
type combination struct {
	router, middleware, handler string
	inside                      bool // the middleware comes after the adapter
	guarantee                   idem.Guarantee
}

// difference is one way in which a request breaks the rule.
type difference struct {
	combination

	duplicate bool
	aspect    string
	got, want string
}

func (d difference) String() string {
	place, request := "before", "first request"
	if d.inside {
		place = "after"
	}
	if d.duplicate {
		request = "duplicate"
	}
	return fmt.Sprintf("%s, %s %s the adapter, %s, %v, %s: %s: got %.80q, want %.80q",
		d.router, d.middleware, place, d.handler, d.guarantee, request, d.aspect, d.got, d.want)
}

// compare sends the combinations of a router, and returns the differences of each.
func (k kit[M, H]) compare(t *testing.T, router string) (found [][]difference) {
	t.Helper()
	server := newServer(t)
	sqlite := allstores.Open(t, testenv.SQLite)
	handlers := append(slices.Sorted(maps.Keys(k.handlers)), unrouted)

	for middlewareIndex, name := range slices.Sorted(maps.Keys(k.middlewares)) {
		middleware := k.middlewares[name]
		var seen observation
		without := map[string]observation{}
		app := k.build(&seen, []M{middleware()}, k.handlers)
		for _, handler := range handlers {
			without[handler] = server.send(t, app, &seen, handler, "none")
		}

		for guaranteeIndex, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce, idem.ExactlyOnce} {
			for placeIndex, inside := range []bool{false, true} {
				chain := []M{middleware(), k.adapter(protect(t, sqlite, g))}
				if inside {
					slices.Reverse(chain)
				}
				app := k.build(&seen, chain, k.handlers)
				for _, handler := range testenv.Sample(handlers, middlewareIndex+guaranteeIndex+placeIndex) {
					c := combination{router: router, middleware: name, handler: handler, inside: inside, guarantee: g}
					key := testenv.UniqueName()
					first := server.send(t, app, &seen, handler, key)
					duplicate := server.send(t, app, &seen, handler, key)
					found = append(found, c.differences(without[handler], first, duplicate))
				}
			}
		}
	}
	return found
}

func protect(t *testing.T, transactional driver.Driver, g idem.Guarantee) protection {
	t.Helper()
	var op *idem.Operation
	if g == idem.ExactlyOnce {
		op = stores.Operation(t, "payments", transactional, g)
	} else {
		// Storing unnamed errors too shows how an adapter replays an error that it can't restore.
		storeUnnamed := idem.WithClassifier(func(error) idem.FailureKind { return idem.KindDomain })
		op = stores.Operation(t, "payments", stores.Memory(t), g, idem.ReplayableSentinel("declined", errNamed), storeUnnamed)
	}
	protect, err := idemhttp.New(op, idemhttp.WithoutPrincipal())
	testenv.Must(t, err)
	return protect
}

// differences compares a first request with the same request without idem, and its duplicate with
// the first.
func (c combination) differences(without, first, duplicate observation) (found []difference) {
	add := func(isDuplicate bool, got, want map[string]string) {
		aspects := maps.Clone(got)
		maps.Copy(aspects, want)
		for _, aspect := range slices.Sorted(maps.Keys(aspects)) {
			if got[aspect] != want[aspect] {
				found = append(found, difference{combination: c, duplicate: isDuplicate, aspect: aspect, got: got[aspect], want: want[aspect]})
			}
		}
	}
	add(false, first.aspects(), without.aspects())

	// After a failure that may be transient, the guarantee says whether the handler runs again.
	transient := first.status >= http.StatusInternalServerError || first.status == 0 || c.handler == "panic after writing" ||
		strings.Contains(first.err, errTransient.Error())
	if transient && c.guarantee == idem.AtMostOnce && duplicate.runs == 0 && strings.Contains(duplicate.body, "outcome_unknown") {
		return found
	}
	rolledBack := c.guarantee == idem.ExactlyOnce && (first.status >= http.StatusBadRequest || first.err != "")
	mayRun := rolledBack || transient && c.guarantee != idem.AtMostOnce

	got, want := duplicate.answer(), first.answer()
	for _, answer := range []map[string]string{got, want} { // the bodies are compared uncompressed
		delete(answer, "header Content-Encoding")
		answer["header Vary"] = strings.Trim(strings.ReplaceAll(answer["header Vary"], "Accept-Encoding", ""), ", ")
	}
	if !mayRun {
		got["runs"], want["runs"] = strconv.Itoa(duplicate.runs), "0"
	}
	if c.handler == unrouted { // the router has answered, so nothing may be stored
		got["replayed"], want["replayed"] = duplicate.header.Get(idemhttp.DefaultReplayed), ""
	}
	add(true, got, want)
	return found
}

func TestIdemChangesNothingButDuplicates(t *testing.T) {
	t.Parallel()
	routers := map[string]func(*testing.T, string) [][]difference{
		"net/http": muxKit.compare, "chi": chiKit.compare, "gin": ginKit.compare,
		"echo 4": echo4Kit.compare, "echo 5": echo5Kit.compare, "Fiber 2": fiber2Kit.compare, "Fiber 3": fiber3Kit.compare,
	}

	var mu sync.Mutex
	var all [][]difference
	t.Cleanup(func() { judge(t, all) })
	for name, compare := range routers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			found := compare(t, name)
			mu.Lock()
			defer mu.Unlock()
			all = append(all, found...)
		})
	}
}

// judge fails for each difference that is no known limit, and for each limit that has gone.
func judge(t *testing.T, all [][]difference) {
	t.Helper()
	differing := 0
	explained := map[string]int{}
	for _, found := range all {
		reasons := map[string]bool{}
		for _, d := range found {
			i := slices.IndexFunc(limits, func(l limit) bool { return l.explains(d) })
			if i < 0 {
				t.Error(d)
				reasons[""] = true
				continue
			}
			reasons[limits[i].phrase] = true
		}
		for reason := range reasons {
			explained[reason]++
		}
		differing += min(len(found), 1)
	}
	t.Logf("%d combinations, %d differ, %d of them without a known reason", len(all), differing, explained[""])

	for _, l := range limits {
		t.Logf("%5d: %s", explained[l.phrase], l.phrase)
		if explained[l.phrase] == 0 {
			t.Errorf("no request shows the limit %q: remove it here and in its doc comment", l.phrase)
		}
	}
}
