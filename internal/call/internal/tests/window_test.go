package tests_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
	"github.com/idem-go/idem/transports/idemqueue"
)

var errOverQuota = idem.Permanent(errors.New("over quota"))

// withWindow returns an operation that has a rerun window, unless opts replace it.
func withWindow(t *testing.T, store driver.Driver, alias string, opts ...idem.OperationOption) *idem.Operation {
	t.Helper()
	usual := []idem.OperationOption{idem.WithRetention(30 * day), idem.WithRerunWindow(window), idem.WithLeaseTTL(lease)}
	return stores.Operation(t, idem.Alias(alias), store, idem.AtLeastOnce, append(usual, opts...)...)
}

// checkedFirst runs f once, after which the quota that precedes it is used up.
func checkedFirst(f function) function {
	var isUsedUp atomic.Bool
	return func(ctx context.Context) error {
		if isUsedUp.Swap(true) {
			return errOverQuota
		}
		return f(ctx)
	}
}

func countUnknown(t *testing.T, op *idem.Operation) (n int) {
	t.Helper()
	for _, err := range op.Unknown(t.Context()) {
		testenv.Must(t, err)
		n++
	}
	return n
}

// entryPoints protect f, and return a function that makes a request. Its error is errOverQuota if the client sees that refusal.
var entryPoints = map[string]func(*testing.T, *idem.Operation, function) func() error{
	"Do": func(t *testing.T, op *idem.Operation, f function) func() error {
		t.Helper()
		return func() error { return idem.Do(t.Context(), "cluster-1", f, idem.On(op)) }
	},
	"Wrap": func(t *testing.T, op *idem.Operation, f function) func() error {
		t.Helper()
		create := func(ctx context.Context, _ string) (bool, error) { return true, f(ctx) }
		call, err := idem.Wrap(op, "create", idem.KeyOf(strings.Clone), create, idem.WithoutFingerprint())
		testenv.Must(t, err)
		return func() error { return testenv.ErrorOf(call(t.Context(), "cluster-1")) }
	},
	"queue": func(t *testing.T, op *idem.Operation, f function) func() error {
		t.Helper()
		create := func(ctx context.Context, _ string) error { return f(ctx) }
		handle, err := idemqueue.Handler(op, "create", idem.KeyOf(strings.Clone), create, idem.WithoutFingerprint())
		testenv.Must(t, err)
		return func() error { return handle(t.Context(), "cluster-1").Err }
	},
	"HTTP": func(t *testing.T, op *idem.Operation, f function) func() error {
		t.Helper()
		protect, err := idemhttp.New(op, idemhttp.WithoutPrincipal())
		testenv.Must(t, err)
		route := protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if err := f(r.Context()); errors.Is(err, errOverQuota) {
				http.Error(w, "over quota", http.StatusForbidden)
			} else if err != nil {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		}))
		return func() error {
			r, w := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/clusters", nil), httptest.NewRecorder()
			r.Header.Set("Idempotency-Key", "cluster-1")
			route.ServeHTTP(w, r)
			switch body := w.Body.String(); {
			case strings.Contains(body, "over quota"):
				return errOverQuota
			case strings.Contains(body, "outcome_unknown"):
				return idem.ErrOutcomeUnknown
			}
			return errTimeout
		}
	},
}

func TestRefusalThatSkipsAStepIsUnknownUnderARerunWindow(t *testing.T) {
	t.Parallel()
	onEachStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		card := deploy(t, store, newCardProvider(losingReplies).charge(), idem.WithRerunWindow(window))
		for entry, protect := range entryPoints {
			for work, f := range map[string]function{
				"an interrupted step": step("create", withKey(errTimeout)),
				"a finished step":     inOrder(step("create", succeeding), returning(errTimeout)),
				"a nested payment":    card.calling,
			} {
				op := withWindow(t, store, entry+" after "+work)
				request := protect(t, op, checkedFirst(f))
				_ = request()
				for range 2 {
					if err := request(); !errors.Is(err, idem.ErrOutcomeUnknown) || errors.Is(err, errOverQuota) || countUnknown(t, op) != 1 {
						t.Errorf("%s: got %v and %d unknown outcomes, want one", op.Alias(), err, countUnknown(t, op))
					}
				}
			}
		}
	})
}

func TestRefusalIsReturnedIfItHidesNothing(t *testing.T) {
	t.Parallel()
	onEachStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		create := step("create", withKey(errTimeout))
		for name, c := range map[string]struct {
			op *idem.Operation
			f  function
		}{
			"no window":            {stores.Operation(t, "no window", store, idem.AtLeastOnce), checkedFirst(create)},
			"no step":              {withWindow(t, store, "no step"), checkedFirst(withKey(errTimeout))},
			"the step is refused":  {withWindow(t, store, "refused"), inOrder(step("quote", succeeding), step("create", checkedFirst(withKey(errTimeout))))},
			"a retry may continue": {withWindow(t, store, "released", idem.WithFailurePolicy(idem.PolicyRelease)), checkedFirst(create)},
		} {
			request := entryPoints["Do"](t, c.op, c.f)
			_ = request()
			if err := request(); !errors.Is(err, errOverQuota) || countUnknown(t, c.op) > 0 {
				t.Errorf("%s: got %v and %d unknown outcomes, want the refusal and none", name, err, countUnknown(t, c.op))
			}
		}
	})
}

func TestCheckInTheFirstStepLetsARerunFinish(t *testing.T) {
	t.Parallel()
	onMemory(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		clusters := newCardProvider(losingReplies)
		request := entryPoints["Do"](t, withWindow(t, store, "clusters"), inOrder(step("check", checkedFirst(succeeding)), step("create", clusters.request)))
		_ = request()
		clusters.set(healthy)
		testenv.Must(t, request())
		clusters.wantPayments(t, 1)
	})
}

func TestNotRunLetsAWithheldRefusalStand(t *testing.T) {
	t.Parallel()
	onEachStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		op := withWindow(t, store, "clusters")
		request := entryPoints["Do"](t, op, checkedFirst(inOrder(step("quote", succeeding), step("create", withKey(errTimeout)))))
		_, _ = request(), request()
		testenv.Must(t, op.Resolve(t.Context(), "cluster-1", idem.NotRun()))
		if first, again := request(), request(); !errors.Is(first, errOverQuota) || statusOf("", again) != failed {
			t.Errorf("got %v and then %v, want the refusal and its replay", first, again)
		}
	})
}

func TestRefusalDoesNotHideAStepThatAnOperatorFoundDone(t *testing.T) {
	t.Parallel()
	onEachStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		op := withWindow(t, store, "clusters")
		request := entryPoints["Do"](t, op, checkedFirst(step("create", withKey(errTimeout))))
		_, _ = request(), request()
		time.Sleep(time.Second)
		testenv.Must(t, op.Resolve(t.Context(), "cluster-1", idem.Succeeded(true), idem.AtStep("create")))
		testenv.Must(t, op.Resolve(t.Context(), "cluster-1", idem.NotRun()))
		if err := request(); !errors.Is(err, idem.ErrOutcomeUnknown) || countUnknown(t, op) != 1 {
			t.Errorf("got %v and %d unknown outcomes, want one", err, countUnknown(t, op))
		}
	})
}

func TestNoticeOfAWithheldRefusalHasTheRecordsFence(t *testing.T) {
	t.Parallel()
	onEachStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		var log testenv.Log
		op := withWindow(t, store, "clusters", idem.WithLogger(log.Logger()))
		request := entryPoints["Do"](t, op, checkedFirst(step("create", withKey(errTimeout))))
		_, _ = request(), request()
		record, _, err := op.Inspect(t.Context(), "cluster-1")
		testenv.Must(t, err)
		log.WantLines(t, 1, "idem: outcome unknown", strconv.FormatInt(record.Fence, 10))
	})
}

func TestInterruptedStepOutlastsALongRerunWindow(t *testing.T) {
	t.Parallel()
	onEachStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		request := entryPoints["Do"](t, withWindow(t, store, "clusters", idem.WithRerunWindow(7*day)), checkedFirst(step("create", withKey(errTimeout))))
		_ = request()
		time.Sleep(6 * day)
		if err := request(); !errors.Is(err, idem.ErrOutcomeUnknown) {
			t.Errorf("got %v, want an unknown outcome", err)
		}
	})
}

// The payment lists itself if it needs an operator, and a client that polls for its status never repeats the request.
func TestCallerOfAPendingPaymentIsNotListedAfterItsWindow(t *testing.T) {
	t.Parallel()
	onEachStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		op := withWindow(t, store, "checkouts")
		_ = entryPoints["HTTP"](t, op, deploy(t, store, new(debits).debit, idem.WithRerunWindow(window)).calling)()
		time.Sleep(2 * day)
		if n := countUnknown(t, op); n > 0 {
			t.Errorf("%d checkouts are listed, want none", n)
		}
	})
}

func TestNestedPaymentIsRememberedAcrossARunThatSkipsIt(t *testing.T) {
	t.Parallel()
	onEachStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		op := withWindow(t, store, "checkouts")
		var err error
		for _, f := range []function{deploy(t, store, new(debits).debit, idem.WithRerunWindow(window)).calling, returning(errBusy), returning(errOverQuota)} {
			err = entryPoints["Do"](t, op, f)()
		}
		if !errors.Is(err, idem.ErrOutcomeUnknown) {
			t.Errorf("got %v, want an unknown outcome", err)
		}
	})
}

// stepReads counts the requests for a call's steps, and can fail them.
type stepReads struct {
	wrapper

	count atomic.Int32
	err   error
}

func (d *stepReads) Steps(ctx context.Context, p driver.StepsParams) (driver.StepsResult, error) {
	d.count.Add(1)
	keeper, _ := driver.As[driver.StepKeeper](d.Driver)
	res, err := keeper.Steps(ctx, p)
	return res, errors.Join(err, d.err)
}

func TestRefusalAfterARunThatLeftNothingReadsNoSteps(t *testing.T) {
	t.Parallel()
	onEachStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		reads := &stepReads{wrapper: wrapper{store}}
		op := withWindow(t, reads, "clusters")
		for _, want := range []error{errBusy, errBusy, errOverQuota} {
			if err := entryPoints["Do"](t, op, returning(want))(); !errors.Is(err, want) || reads.count.Load() > 0 {
				t.Errorf("got %v after %d reads, want %v without any", err, reads.count.Load(), want)
			}
		}
	})
}

func TestRefusalIsNotStoredWhileTheEarlierStepsCannotBeRead(t *testing.T) {
	t.Parallel()
	onMemory(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		reads := &stepReads{wrapper: wrapper{store}, err: errTimeout}
		request := entryPoints["Do"](t, withWindow(t, reads, "clusters"), checkedFirst(step("create", withKey(errTimeout))))
		_ = request()
		during := request()
		reads.err = nil
		if after := request(); !errors.Is(during, idem.ErrStore) || !errors.Is(after, idem.ErrOutcomeUnknown) {
			t.Errorf("got %v and then %v, want the store's error and an unknown outcome", during, after)
		}
	})
}
