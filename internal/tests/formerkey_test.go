package tests_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

var withoutFirstScope = idem.WithFormerKey(func(key string, scopes []string) (string, []string) { return key, scopes[1:] })

// deployment is a program in which Execute becomes Wrap.
type deployment struct {
	op           *idem.Operation // of the new version
	before, then func(ctx context.Context, key string) (string, error)
}

func newDeployment(t *testing.T, store driver.Driver, g idem.Guarantee, fn func(context.Context) (string, error)) deployment {
	t.Helper()
	old, op := operationOn(t, store, g), operationOn(t, store, g)
	wrapped, err := idem.Wrap(op, "pay", idem.KeyOf(func(key string) string { return key }),
		func(ctx context.Context, _ string) (string, error) { return fn(ctx) }, withoutFirstScope)
	testenv.Must(t, err)
	return deployment{
		op: op, then: wrapped,
		before: func(ctx context.Context, key string) (string, error) { return idem.Execute(ctx, key, fn, idem.On(old)) },
	}
}

func TestTwoVersionsRunEachKeyOnce(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.All, func(t *testing.T, name testenv.Name) {
		t.Helper()
		for _, g := range allstores.Guarantees(name) {
			const keys = 20
			var runs [keys]atomic.Int64
			d := newDeployment(t, allstores.Open(t, name), g, func(ctx context.Context) (string, error) {
				run, _ := idem.FromContext(ctx)
				i, _ := strconv.Atoi(run.Key())
				runs[i].Add(1)
				return run.Key(), nil
			})

			for i := range keys {
				key := strconv.Itoa(i)
				var callers sync.WaitGroup
				for j := range 4 {
					call := [...]func(context.Context, string) (string, error){d.before, d.then}[(i+j)%2]
					callers.Go(func() { _, _ = call(t.Context(), key) })
				}
				callers.Wait()
				_, _ = d.before(t.Context(), key)
				if got, err := d.then(t.Context(), key); got != key || runs[i].Load() != 1 {
					t.Fatalf("%v: key %s ran %d times, and the new version got %q, %v", g, key, runs[i].Load(), got, err)
				}
			}
		}
	})
}

func TestEarlierVersionRefusesAKeyThatHasMoved(t *testing.T) {
	t.Parallel()
	d := newDeployment(t, stores.Memory(t), idem.AtLeastOnce, func(context.Context) (string, error) { return "receipt", nil })
	_, err := d.then(t.Context(), "k")
	testenv.Must(t, err)

	_, err = d.before(t.Context(), "k")
	wantError(t, err, idem.ErrInProgress)
}

func TestCrashWhileAKeyMovesLeavesNoUnknownOutcome(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := spy.New(t)
		d := newDeployment(t, store, idem.AtMostOnce, func(context.Context) (string, error) { return "receipt", nil })
		store.Set(&store.CompleteHook, func(context.Context, func() error) error { return driver.ErrLost })
		_, err := d.then(t.Context(), "k")
		wantError(t, err, idem.ErrStore)

		store.Set(&store.CompleteHook, nil)
		time.Sleep(2 * idem.DefaultLeaseTTL)
		if got, err := d.then(t.Context(), "k"); got != "receipt" || err != nil {
			t.Errorf("the retry got %q, %v; want a receipt", got, err)
		}
	})
}

func TestHalfDoneRequestKeepsItsStepsAndItsDownstreamKey(t *testing.T) {
	t.Parallel()
	var sent []string
	j := new(stepLog)
	d := newDeployment(t, stores.Memory(t), idem.AtLeastOnce, func(ctx context.Context) (string, error) {
		run, _ := idem.FromContext(ctx)
		sent = append(sent, run.DownstreamKey("mail"))
		return "receipt", errors.Join(j.step(ctx, "charge", nil), onlyIf(len(sent) == 1, context.DeadlineExceeded))
	})
	_, _ = d.before(t.Context(), "k")
	_, err := d.then(t.Context(), "k")
	testenv.Must(t, err)

	j.want(t, "charge")
	if sent[0] != sent[1] {
		t.Errorf("the two runs passed on %q, want one key", sent)
	}
	if record, _, err := d.op.Inspect(t.Context(), "k", idem.WithScope("pay")); !record.Recorded {
		t.Errorf("Inspect found %+v, %v, want the outcome under the former key", record, err)
	}
}

func TestCallOfARenamedFunctionIsResumed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, c := stores.Memory(t), new(checkout)
		old, op := operationOn(t, store, idem.AtLeastOnce), operationOn(t, store, idem.AtLeastOnce)
		c.halfDone(t, old, idem.Resumable())
		_, err := idem.Wrap(op, "pay", idem.KeyOf(func(c cart) string { return "new " + c.ID }), c.run, idem.Resumable(),
			idem.WithFormerKey(func(string, []string) (string, []string) { return firstCart.ID, []string{"checkout"} }), idem.WithoutFingerprint())
		testenv.Must(t, err)

		resumeFor(t, op, time.Minute)
		cartRecord(t, old, driver.StateCompleted)
		c.wantOneCharge(t)
	})
}

func TestAddedPrincipalReplaysOnlyTheSameRequest(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtMostOnce)
	pay := func(key, receipt string, opts ...idem.ExecuteOption) (string, error) {
		return idem.Execute(t.Context(), key, func(context.Context) (string, error) { return receipt, nil }, append(opts, idem.On(op))...)
	}
	_, err := pay("1", "first", idem.WithFingerprint("order of north"))
	testenv.Must(t, err)
	_, err = pay("2", "first")
	testenv.Must(t, err)

	for tenant, want := range map[string]string{"north": "first", "south": "own"} {
		if got, err := pay("1", "own", idem.WithScope(tenant), withoutFirstScope, idem.WithFingerprint("order of "+tenant)); got != want {
			t.Errorf("%s got %q, %v, want %q", tenant, got, err, want)
		}
	}
	_, err = pay("3", "own", idem.WithScope("north"), withoutFirstScope)
	wantError(t, err, idem.ErrConfig)
	_, err = pay("2", "own", idem.WithScope("north"), withoutFirstScope, idem.WithFingerprint("order of north"))
	wantError(t, err, idem.ErrOutcomeUnknown)
}

func TestMistakeInTheFormerKeyRunsNothing(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce, idem.WithFailOpen())
	blank := idem.WithFormerKey(func(string, []string) (string, []string) { return "", nil })
	for _, former := range []idem.Option{blank, withoutFirstScope} { // the second one panics, because the call has no scope
		wantError(t, idem.Do(t.Context(), "k", failWith(errDeclined), idem.On(op), former), idem.ErrConfig)
	}
}

func TestEachEarlierVersionCanHaveAFormerKey(t *testing.T) {
	t.Parallel()
	store, runs := stores.Memory(t), 0
	version := func(name string, earlier ...string) func(context.Context, string) (string, error) {
		var opts []idem.WrapOption
		for _, was := range earlier {
			opts = append(opts, idem.WithFormerKey(func(key string, _ []string) (string, []string) { return key, []string{was} }))
		}
		pay, err := idem.Wrap(operationOn(t, store, idem.AtMostOnce), name, idem.KeyOf(func(key string) string { return key }),
			func(context.Context, string) (string, error) { runs++; return name, nil }, opts...)
		testenv.Must(t, err)
		return pay
	}
	versions := map[string]func(context.Context, string) (string, error){
		"v1": version("v1"), "v2": version("v2", "v1"), "v3": version("v3", "v2", "v1"),
	}

	for name, first := range versions {
		_, _ = first(t.Context(), name)
		for _, other := range versions {
			_, _ = other(t.Context(), name)
		}
		if got, err := versions["v3"](t.Context(), name); got != name {
			t.Errorf("for the request of %s, the last version got %q, %v", name, got, err)
		}
	}
	if runs != len(versions) {
		t.Errorf("%d requests ran %d times", len(versions), runs)
	}
}

func TestAddedPrincipalRecognizesItsRequestByAFormerFingerprint(t *testing.T) {
	t.Parallel()
	op, pay := memoryOperation(t, idem.AtMostOnce), new(charge)
	old := idem.WithFingerprint("order of north")
	wantCall(t, pay, op, nil, old)
	wantCall(t, pay, op, nil, idem.WithScope("north"), withoutFirstScope,
		idem.WithFingerprint("order of north in EUR"), idem.WithFormerFingerprint(func() idem.ExecuteOption { return old }))
	if n := pay.Runs.Load(); n != 1 {
		t.Errorf("got %d runs, want 1", n)
	}
}

func TestKeyMovesInsideATransactionOnAStoreWithOneWriter(t *testing.T) {
	t.Parallel()
	op := operationOn(t, newLedger(t), idem.ExactlyOnce)
	testenv.Must(t, idem.Do(t.Context(), "order-7", func(ctx context.Context) error {
		return testenv.ErrorOf(idem.Execute(ctx, "line-1", book, idem.On(op), idem.WithScope("north"), withoutFirstScope, idem.WithFingerprint(500)))
	}, idem.On(op)))
}

// onlyAtMostOnce is a store that refuses the claims of any other guarantee.
type onlyAtMostOnce struct{ *spy.Driver }

func (d onlyAtMostOnce) Capabilities() driver.Capabilities {
	caps := d.Driver.Capabilities()
	caps.Guarantees = driver.GuaranteeSet(driver.AtMostOnce)
	return caps
}

func (d onlyAtMostOnce) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	if p.Guarantee != driver.AtMostOnce {
		return driver.ClaimResult{}, driver.ErrInvalid
	}
	return d.Driver.Claim(ctx, p)
}

func TestKeyMovesOnAStoreWithoutAtLeastOnce(t *testing.T) {
	t.Parallel()
	d := newDeployment(t, onlyAtMostOnce{spy.New(t)}, idem.AtMostOnce, func(context.Context) (string, error) { return "receipt", nil })
	testenv.Must(t, testenv.ErrorOf(d.then(t.Context(), "k")))
}

func TestCallIsResumedAfterItsKeyChangedOnlyWithTheFormerKey(t *testing.T) {
	t.Parallel()
	prefixed := idem.KeyOf(func(c cart) string { return "eu/" + c.ID })
	withoutPrefix := idem.WithFormerKey(func(key string, scopes []string) (string, []string) { return strings.TrimPrefix(key, "eu/"), scopes })
	for want, opts := range map[driver.State][]idem.WrapOption{driver.StateReleased: nil, driver.StateCompleted: {withoutPrefix}} {
		synctest.Test(t, func(t *testing.T) {
			store, c := stores.Memory(t), new(checkout)
			old, op := operationOn(t, store, idem.AtLeastOnce), operationOn(t, store, idem.AtLeastOnce)
			c.halfDone(t, old, idem.Resumable())
			testenv.Must(t, testenv.ErrorOf(idem.Wrap(op, "checkout", prefixed, c.run, append(opts, idem.Resumable(), idem.WithoutFingerprint())...)))
			resumeFor(t, op, time.Minute)
			cartRecord(t, old, want)
		})
	}
}
