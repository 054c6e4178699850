package idemdynamodb_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/dynamo"
	"github.com/idem-go/idem/internal/testenv/suites/latecall"
)

type faults = []dynamo.Fault

func always(f dynamo.Fault) faults { return slices.Repeat(faults{f}, 100) }

// wantOnly checks that err makes no promise other than want about what was written.
func wantOnly(t *testing.T, err, want error) {
	t.Helper()
	wantError(t, err, want, "")
	for _, other := range []error{driver.ErrBusy, driver.ErrConflict, driver.ErrUnknown, driver.ErrLost} {
		if errors.Is(err, other) && !errors.Is(want, other) {
			t.Errorf("got the error %v, want one without %v", err, other)
		}
	}
}

func TestWriteReportsWhatAllItsAttemptsMayHaveDone(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		faults  faults
		want    error
		applied bool
	}{
		"a lost reply":                  {faults{dynamo.LoseReply}, nil, true},
		"a 500 after the write":         {faults{dynamo.FailAfter}, nil, true},
		"a 500 before the write":        {faults{dynamo.FailBefore}, nil, true},
		"a repeated request":            {faults{dynamo.Repeat}, nil, true},
		"brief throttling":              {faults{dynamo.Throttle, dynamo.Throttle}, nil, true},
		"brief conflicts":               {faults{dynamo.Conflict, dynamo.Conflict}, nil, true},
		"lasting throttling":            {always(dynamo.Throttle), driver.ErrBusy, false},
		"lasting conflicts":             {always(dynamo.Conflict), driver.ErrConflict, false},
		"only lost replies":             {always(dynamo.LoseReply), driver.ErrUnknown, true},
		"a lost reply, then throttling": {append(faults{dynamo.LoseReply}, always(dynamo.Throttle)...), driver.ErrUnknown, true},
		"a 500, then conflicts":         {append(faults{dynamo.FailAfter}, always(dynamo.Conflict)...), driver.ErrUnknown, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tab := newTable(t)
			store := tab.open(t)

			tab.injectInOrder("PutItem", c.faults...)
			res, err := store.Claim(t.Context(), claimOf("key"))
			wantOnly(t, err, c.want)
			if err == nil && (res.Decision != driver.DecisionClaimed || res.Attempt != 1 || res.Own) {
				t.Errorf("the claim returned %+v, want a new first attempt", res)
			}
			if got, err := store.Inspect(t.Context(), driver.InspectParams{Key: keyOf("key")}); err != nil || got.Found != c.applied {
				t.Errorf("the record exists: %v, %v, want %v", got.Found, err, c.applied)
			}
		})
	}
}

func TestOnlyAKnownRejectionProvesThatNothingWasWritten(t *testing.T) {
	t.Parallel()
	for body, wantUnknown := range map[string]bool{
		`{"__type": "AccessDeniedException"}`:            false,
		`{"__type": "ReplicatedWriteConflictException"}`: false,
		`{"__type": "ThrottlingException"}`:              false,
		`{"__type": "RequestTimeoutException"}`:          true,
		`{"__type": "TransactionInProgressException"}`:   true,
		`{"__type": "FutureException"}`:                  true,
		`{}`:                                             true,
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			http.Error(w, body, http.StatusBadRequest)
		}))
		t.Cleanup(server.Close)
		tab := &table{name: "idem", options: emulatorOptions(server.URL), clock: time.Now}

		_, err := tab.open(t).Claim(t.Context(), claimOf("key"))
		if err == nil || errors.Is(err, driver.ErrUnknown) != wantUnknown {
			t.Errorf("the response %s caused the error %v, want ErrUnknown: %v", body, err, wantUnknown)
		}
	}
}

func TestWriteThatWasReplacedBeforeItsRetryIsUnknown(t *testing.T) {
	t.Parallel()
	tab := newTable(t)
	store, other := tab.open(t), tab.openWith(t, tab.admin)
	p := claimOf("key")
	claim(t, store, p)

	tab.proxy.Inject(func(r dynamo.Request) dynamo.Fault {
		if !r.Retry {
			return dynamo.LoseReply
		}
		wantError(t, testenv.ErrorOf(other.Claim(t.Context(), claimOf("key"))), nil, "")
		return dynamo.NoFault
	})
	_, err := store.Release(t.Context(), driver.ReleaseParams{Key: p.Key, Token: p.Token})
	wantOnly(t, err, driver.ErrUnknown)
}

func TestCommitReportsWhatAllItsAttemptsMayHaveDone(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		faults  faults
		want    error
		effects int
	}{
		"a 500 before the commit":       {faults{dynamo.FailBefore}, nil, 1},
		"brief conflicts":               {faults{dynamo.Conflict, dynamo.Throttle, dynamo.Conflict}, nil, 1},
		"lasting throttling":            {always(dynamo.Throttle), driver.ErrBusy, 0},
		"lasting conflicts":             {always(dynamo.Conflict), driver.ErrConflict, 0},
		"lasting 500s":                  {always(dynamo.FailBefore), driver.ErrUnknown, 0},
		"a lost reply":                  {faults{dynamo.LoseReply}, driver.ErrUnknown, 1}, // moto ignores the ClientRequestToken
		"a lost reply, then throttling": {faults{dynamo.LoseReply, dynamo.Throttle}, driver.ErrUnknown, 1},
		"a 500, then a conflict":        {faults{dynamo.FailAfter, dynamo.Conflict}, driver.ErrUnknown, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tab := newTable(t)

			tab.injectInOrder("TransactWriteItems", c.faults...)
			_, err := transact(t.Context(), tab.open(t), claimOf("key"), tab.effect("key"))
			wantOnly(t, err, c.want)
			tab.wantEffects(t, "key", c.effects)

			tab.proxy.Inject(nil)
			testenv.Must(t, testenv.ErrorOf(transact(t.Context(), tab.open(t), claimOf("key"), tab.effect("key"))))
			tab.wantEffects(t, "key", 1)
		})
	}
}

func TestRequestsThatArriveAfterARollbackChangeNothing(t *testing.T) {
	t.Parallel()
	for _, delayed := range []string{"PutItem", "TransactWriteItems"} {
		t.Run(delayed, func(t *testing.T) {
			t.Parallel()
			tab := newTable(t)
			tab.injectInOrder(delayed, always(dynamo.FailBefore)[:sdkAttempts]...)
			_, err := transact(t.Context(), tab.open(t), claimOf("key"), tab.effect("key"))
			wantOnly(t, err, driver.ErrUnknown)

			for _, r := range tab.proxy.TakeRequests() {
				if tab.proxy.Resend(r) {
					t.Errorf("a late %s was applied: %s", r.Operation, r.Body)
				}
			}
			tab.wantEffects(t, "key", 0)
			claim(t, tab.open(t), claimOf("key"))
		})
	}
}

func TestLaggingIndexOnlyDelaysWork(t *testing.T) {
	t.Parallel()
	tab := newTable(t)
	store := tab.open(t)
	listUnknown := func(ctx context.Context) []driver.Record {
		res, err := store.List(ctx, driver.ListParams{State: driver.StateUncertain, Limit: 10})
		testenv.Must(t, err)
		return res.Records
	}

	slow := atMostOnceClaimOf("slow")
	claim(t, store, slow)
	for _, id := range []string{"completed", "running", "waiting"} {
		storeJob(t, store, id)
	}
	tab.advance(2 * time.Hour)
	if jobs, unknown := unfinished(t, store, 10), listUnknown(t.Context()); len(jobs) != 3 || len(unknown) != 1 {
		t.Fatalf("got the jobs %q and %d unknown outcomes, want 3 and 1", jobs, len(unknown))
	}

	tab.proxy.Inject(dynamo.Sometimes(1, dynamo.StaleIndex))
	other := tab.open(t)
	complete(t, other, completionOf(slow))
	storeOutcome(t, other, "completed")
	claim(t, other, claimOf("running"))
	storeJob(t, other, "new")
	if got, want := unfinished(t, store, 1), []string{"waiting"}; !slices.Equal(got, want) {
		t.Errorf("with a lagging index, the poll found %q, want %q", got, want)
	}
	if got := listUnknown(t.Context()); got != nil {
		t.Errorf("with a lagging index, got the unknown outcomes %+v, want none", got)
	}

	tab.proxy.Inject(nil)
	if got, want := unfinished(t, store, 10), []string{"waiting", "new"}; !slices.Equal(got, want) {
		t.Errorf("after the index caught up, the poll found %q, want %q", got, want)
	}
}

func TestFaultInAnyRequestOfALateCallAllowsNoRun(t *testing.T) {
	t.Parallel()
	tab := newTable(t)
	store := tab.open(t)
	for row, situation := range latecall.Situations {
		for _, fault := range testenv.Sample([]dynamo.Fault{dynamo.FailBefore, dynamo.LoseReply}, row) {
			// The fault lasts until the call returns, because the SDK would hide a single one by
			// resending the request.
			situation.Check(t, store, func(n int, leave func()) func() bool {
				var requests atomic.Int64
				tab.proxy.Inject(func(dynamo.Request) dynamo.Fault {
					switch sinceFault := requests.Add(1) - int64(n); {
					case sinceFault < 0:
						return dynamo.NoFault
					case sinceFault >= sdkAttempts:
						leave()
					}
					return fault
				})
				return func() bool {
					tab.proxy.Inject(nil)
					return requests.Load() >= int64(n)
				}
			})
		}
	}
}
