package idemhttp_test

import (
	"bytes"
	"errors"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/errs"
	"github.com/idem-go/idem/transports/idemhttp"
	"github.com/idem-go/idem/transports/internal/chain"
	"github.com/idem-go/idem/transports/internal/handler"
)

var (
	releasing   = []idem.OperationOption{idem.WithFailurePolicy(idem.PolicyRelease)}
	commits4xx  = idemhttp.WithRollback(func(status int) bool { return status >= http.StatusInternalServerError })
	renders402  = idemhttp.WithFailureRenderer(func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusPaymentRequired) })
	editsReplay = idemhttp.WithBeforeReplay(func(*idemhttp.Response, *http.Request) {})
)

func TestHandlersErrorIsReplayedThroughTheRouterUnlessOnlyItsResponseCanBeKept(t *testing.T) {
	t.Parallel()
	own, wrapping := &statusError{status: http.StatusPaymentRequired}, &statusError{status: http.StatusConflict, cause: errNoFunds}
	const hasOwn, hasNoFunds = `router has error "status 402"`, `router has error "no funds"`
	const rendered = "sent 402 rendered, router is silenced, "
	for name, c := range map[string]struct {
		err        error
		opOpts     []idem.OperationOption
		opts       []idemhttp.Option
		wantReplay string
	}{
		"the router's own error":           {err: own, wantReplay: hasOwn},
		"a registered error":               {err: errNoFunds, wantReplay: hasNoFunds},
		"an error whose body may change":   {err: own, opts: []idemhttp.Option{editsReplay}, wantReplay: rendered + hasOwn},
		"an error that the policy forgets": {err: errNoFunds, opOpts: releasing, wantReplay: rendered + hasNoFunds},
		"a registered error with a status": {err: wrapping, wantReplay: `sent 409 rendered, router is silenced, router has error "status 409"`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			route := newStubRoute(t, likeEcho, idem.AtLeastOnce, c.opOpts, c.opts...)
			route.wants(t, returning(c.err), `router has error "`+c.err.Error()+`"`, 1)
			route.wants(t, returning(c.err), c.wantReplay, 1)
		})
	}
}

func TestErrorThatAccompaniesAResponseIsReplayedWithIt(t *testing.T) {
	t.Parallel()
	route := newStubRoute(t, likeGin, idem.AtLeastOnce, nil)
	for range 2 {
		route.wants(t, func(w http.ResponseWriter, _ *http.Request, link *chain.Link) {
			w.WriteHeader(http.StatusPaymentRequired)
			link.End.Errors = chain.Returned(errNoFunds)
		}, `sent 402, router has error "no funds"`, 1)
	}
}

func TestRequestWithoutAKeyStoresNoneOfItsHandlersErrors(t *testing.T) {
	t.Parallel()
	stored := func(note error) []byte {
		route := newStubRoute(t, likeGin, idem.ExactlyOnce, nil, idemhttp.WithOptionalKey())
		r := keyedPost(t.Context())
		r.Header.Del(idemhttp.DefaultKeyHeader)
		route.send(r, func(w http.ResponseWriter, _ *http.Request, link *chain.Link) {
			w.WriteHeader(http.StatusCreated)
			link.End = chain.End{Errors: chain.Returned(note), Notes: true}
		})
		return route.store.lastOutcome
	}
	if got, want := stored(errNoFunds), stored(nil); len(got) == 0 || !bytes.Equal(got, want) {
		t.Errorf("got the outcome %q, want %q", got, want)
	}
}

func TestRoutersErrorForAMissingRouteLeavesTheKeyFree(t *testing.T) {
	t.Parallel()
	route := newStubRoute(t, likeEcho, idem.AtMostOnce, nil)
	route.wants(t, func(_ http.ResponseWriter, _ *http.Request, link *chain.Link) {
		link.End = chain.End{Errors: chain.Returned(&statusError{status: http.StatusNotFound}), Fate: chain.Unrouted}
	}, `router has error "status 404"`, 1)
	route.wants(t, settingStatus(http.StatusCreated), "router has status 201", 2)
}

func TestErrorOfAnInterruptedHandlerIsNotReplayed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		route := newStubRoute(t, likeEcho, idem.AtLeastOnce, nil)
		ctx, cancel := handler.WithFirmDeadline(t.Context(), time.Now().Add(time.Second))
		defer cancel()
		route.send(keyedPost(ctx), func(_ http.ResponseWriter, r *http.Request, link *chain.Link) {
			<-r.Context().Done()
			link.End.Errors = chain.Returned(&statusError{status: http.StatusPaymentRequired})
		})
		route.wants(t, settingStatus(http.StatusCreated), "router has status 201", 2)
	})
}

func TestAdviceToRegisterAnErrorIsLoggedOnlyIfItMayBeFinal(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		router       stubRouter
		status, want int
	}{
		"the status is unknown":     {router: likeGin, want: 1},
		"the handler set a 503":     {router: likeGin, status: http.StatusServiceUnavailable},
		"the router rendered a 500": {router: likeEcho},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			route := newStubRoute(t, c.router, idem.AtLeastOnce, releasing)
			route.send(keyedPost(t.Context()), func(_ http.ResponseWriter, _ *http.Request, link *chain.Link) {
				link.End = chain.End{Errors: chain.Returned(errDeclined), Status: c.status}
			})
			route.log.WantLines(t, c.want, "register it with idem.Replayable")
		})
	}
}

func TestErrorWithoutAStatusCommitsOnlyIfTheRouterRendersOneThatMay(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		router      stubRouter
		opts        []idemhttp.Option
		err         error
		wantsCommit bool
	}{
		"a 402 that may commit": {likeEcho, []idemhttp.Option{commits4xx}, errNoFunds, true},
		"no status may commit":  {likeEcho, nil, errDeclined, false},
		"the router can't tell": {likeGin, []idemhttp.Option{commits4xx}, errNoFunds, false},
	} {
		route := newStubRoute(t, c.router, idem.ExactlyOnce, nil, c.opts...)
		route.send(keyedPost(t.Context()), returning(c.err))
		if committed := route.store.lastOutcome != nil; committed != c.wantsCommit || !committed && route.renderings > 0 {
			t.Errorf("%s: got a commit (%t) after %d extra calls of the error handler", name, committed, route.renderings)
		}
	}
}

// behindAWrapper hides the middleware's writer from a handler, as gin's writer does.
type behindAWrapper struct{ http.ResponseWriter }

func TestSilentRendererKeepsAnErrorStatusOfTheRouterButNoSuccess(t *testing.T) {
	t.Parallel()
	silent := idemhttp.WithFailureRenderer(func(http.ResponseWriter, *http.Request, error) {})
	for status, want := range map[int]string{
		http.StatusOK:              "sent 500 failed, router is silenced",
		http.StatusPaymentRequired: "router has status 402",
	} {
		newStubRoute(t, likeGin, idem.AtLeastOnce, nil, silent).wants(t, func(w http.ResponseWriter, r *http.Request, link *chain.Link) {
			link.End.Status = status
			idemhttp.HandlerFunc(func(http.ResponseWriter, *http.Request) error { return errDeclined }).ServeHTTP(behindAWrapper{w}, r)
		}, want, 1)
	}
}

func TestSilentRendererLeavesNoSuccessAfterAReportedError(t *testing.T) {
	t.Parallel()
	silent := idemhttp.WithFailureRenderer(func(http.ResponseWriter, *http.Request, error) {})
	newStubRoute(t, likeGin, idem.AtLeastOnce, nil, silent).wants(t, func(w http.ResponseWriter, r *http.Request, link *chain.Link) {
		link.End.Status = http.StatusOK
		idemhttp.ReportError(w, r, errDeclined)
		idemhttp.HandlerFunc(func(http.ResponseWriter, *http.Request) error { return errDeclined }).ServeHTTP(behindAWrapper{w}, r)
	}, "sent 500 failed, router is silenced", 1)
}

func TestSuccessThatAnErrorRollsBackIsReplacedOnce(t *testing.T) {
	t.Parallel()
	newStubRoute(t, likeEcho, idem.ExactlyOnce, nil).wants(t, func(w http.ResponseWriter, _ *http.Request, link *chain.Link) {
		w.WriteHeader(http.StatusCreated)
		link.End.Errors = chain.Returned(errNoFunds)
	}, `sent 500 failed, router is silenced, router has error "no funds"`, 1)
}

func TestDeclinedCommitGoesWhereTheHandlersOwnErrorWould(t *testing.T) {
	t.Parallel()
	const toRouter, rendered, failed = `router has error "no funds"`, "sent 402, router is silenced", "sent 500 failed, router is silenced"
	handsBack, noRenderer := idemhttp.WithFailureRenderer(idemhttp.DefaultFailureRenderer), idemhttp.WithOptionalKey()
	for name, c := range map[string]struct {
		router        stubRouter
		renderer      idemhttp.Option
		isHandlerFunc bool
		decline       error
		want          string
	}{
		"an error handler":                {likeEcho, renders402, false, errNoFunds, toRouter},
		"an error handler, HandlerFunc":   {likeEcho, renders402, true, errNoFunds, rendered},
		"a list":                          {likeGin, noRenderer, false, errNoFunds, toRouter},
		"a list and a renderer":           {likeGin, renders402, false, errNoFunds, rendered},
		"a list and a transient error":    {likeGin, renders402, false, idem.Transient(errors.New("no funds")), toRouter},
		"a list, handed back":             {likeGin, handsBack, false, errNoFunds, toRouter},
		"a list, handed back HandlerFunc": {likeGin, handsBack, true, errNoFunds, failed},
		"neither":                         {ignoringErrs, noRenderer, false, errNoFunds, failed},
		"neither, handed back":            {ignoringErrs, handsBack, false, errNoFunds, failed},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			route := newStubRoute(t, c.router, idem.ExactlyOnce, nil, c.renderer)
			route.store.nextFailure = &errs.DeclinedError{Err: c.decline}
			route.wants(t, func(w http.ResponseWriter, r *http.Request, link *chain.Link) {
				link.End.Status = http.StatusCreated
				if c.isHandlerFunc {
					idemhttp.HandlerFunc(func(http.ResponseWriter, *http.Request) error { return nil }).ServeHTTP(w, r)
				}
			}, c.want, 1)
		})
	}
}

func unrepeatable(rest restOfChain) restOfChain {
	return func(w http.ResponseWriter, r *http.Request, link *chain.Link) {
		idemhttp.DoNotRepeat(w, r)
		rest(w, r, link)
	}
}

func TestRouterKeepsNothingFromARunThatWasRolledBack(t *testing.T) {
	t.Parallel()
	conflicting := func(t *testing.T) *stubRoute {
		t.Helper()
		route := newStubRoute(t, likeGin, idem.ExactlyOnce, nil)
		route.store.nextFailure = driver.ErrConflict
		return route
	}

	t.Run("before a rerun", func(t *testing.T) {
		t.Parallel()
		route := conflicting(t)
		route.wants(t, func(w http.ResponseWriter, _ *http.Request, link *chain.Link) {
			if route.runs == 1 {
				link.End.Errors = chain.Returned(driver.ErrConflict)
			}
			w.WriteHeader(http.StatusCreated)
		}, "sent 201", 2)
	})
	t.Run("without a rerun", func(t *testing.T) {
		t.Parallel()
		conflicting(t).wants(t, unrepeatable(settingStatus(http.StatusCreated)), "sent 503 interrupted, router is silenced", 1)
	})
}

func TestDuplicatesOutcomeReplacesARolledBackRunUnlessTheRouterWouldMixThemUp(t *testing.T) {
	t.Parallel()
	const replayed, refused = "router has status 201", "sent 503 interrupted, router is silenced"
	created := func(w http.ResponseWriter, _ *http.Request, _ *chain.Link) { w.WriteHeader(http.StatusCreated) }
	withNote := func(_ http.ResponseWriter, _ *http.Request, link *chain.Link) {
		link.End = chain.End{Errors: chain.Returned(errNoFunds), Notes: true, Status: http.StatusCreated}
	}
	succeeds, fails := settingStatus(http.StatusCreated), returning(errNoFunds)
	for name, c := range map[string]struct {
		router                stubRouter
		rolledBack, duplicate restOfChain
		want                  string
	}{
		"no errors":                {likeGin, unrepeatable(succeeds), succeeds, replayed},
		"an error in the list":     {likeGin, unrepeatable(fails), succeeds, refused + `, router has error "no funds"`},
		"a stored error":           {likeGin, unrepeatable(succeeds), withNote, refused},
		"a chain that starts over": {likeGin, fails, succeeds, replayed},
		"a returned error":         {likeEcho, unrepeatable(fails), created, "sent 201, router is silenced"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			route, elsewhere := newStubRoute(t, c.router, idem.ExactlyOnce, nil), newStubRoute(t, c.router, idem.ExactlyOnce, nil)
			elsewhere.store.Store = route.store.Store
			route.store.nextFailure = driver.ErrConflict
			route.store.afterRollback = func() { elsewhere.send(keyedPost(t.Context()), c.duplicate) }
			route.wants(t, c.rolledBack, c.want, 1)
		})
	}
}

func TestRedactedStatusReplacesTheRouters(t *testing.T) {
	t.Parallel()
	route := newStubRoute(t, likeGin, idem.AtLeastOnce, nil, idemhttp.WithRedact(func(res *idemhttp.Response) { res.Status = http.StatusAccepted }))
	route.wants(t, settingStatus(http.StatusCreated), "router has status 201", 1)
	route.wants(t, settingStatus(http.StatusCreated), "sent 202", 1)
}

func TestClientOfAnAbandonedHandlerReceivesTheTimeoutsResponse(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce, idem.ExactlyOnce} {
			ctx, cancel := handler.WithFirmDeadline(t.Context(), time.Now().Add(time.Second))
			got := newStubRoute(t, likeGin, g, nil).send(keyedPost(ctx), func(w http.ResponseWriter, _ *http.Request, link *chain.Link) {
				time.Sleep(2 * time.Second)
				http.Error(w, "too slow", http.StatusRequestTimeout)
				link.End.Fate = chain.Abandoned
			})
			cancel()
			if want := "sent 408 too slow"; got != want {
				t.Errorf("%v: got %s, want %s", g, got, want)
			}
		}
	})
}

func TestEmptyResponseIsNotLoggedIfTheRouterWouldReportAFailure(t *testing.T) {
	t.Parallel()
	route := newStubRoute(t, likeEcho, idem.AtLeastOnce, nil)
	route.wants(t, returning(nil), "", 1)
	route.log.WantLines(t, 0)
}
