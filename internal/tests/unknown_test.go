package tests_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func listUnknown(t *testing.T, op *idem.Operation) (all []idem.UnknownOutcome) {
	t.Helper()
	for u, err := range op.Unknown(t.Context()) {
		testenv.Must(t, err)
		all = append(all, u)
	}
	return all
}

func onlyUnknown(t *testing.T, op *idem.Operation) idem.UnknownOutcome {
	t.Helper()
	all := listUnknown(t, op)
	if len(all) != 1 {
		t.Fatalf("got the unknown outcomes %+v, want one", all)
	}
	return all[0]
}

func firstErrorOfUnknown(ctx context.Context, op *idem.Operation) error {
	for _, err := range op.Unknown(ctx) {
		if err != nil {
			return err
		}
	}
	return nil
}

// timeOutWithStepKey makes a call that times out, and returns the key that it would have sent, or
// else the replayed result.
func timeOutWithStepKey(ctx context.Context, op *idem.Operation, key string, scopes ...string) (string, error) {
	opts := []idem.ExecuteOption{idem.On(op)}
	for _, scope := range scopes {
		opts = append(opts, idem.WithScope(scope))
	}
	var sent string
	replayed, err := idem.Execute(ctx, key, func(ctx context.Context) (string, error) {
		return idem.Step(ctx, "pay", func(ctx context.Context) (string, error) {
			run, _ := idem.FromContext(ctx)
			sent = run.StepKey("payout")
			return "", context.DeadlineExceeded
		})
	}, opts...)
	return sent + replayed, err
}

func wantResolved(t *testing.T, u idem.UnknownOutcome, o idem.Outcome, want bool) {
	t.Helper()
	if got, err := u.Resolve(t.Context(), o); got != want || err != nil {
		t.Errorf("Resolve of %q returned %t, %v, want %t and no error", u.Key, got, err, want)
	}
}

func TestUnknownListsAndSettlesEveryKindOfKey(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.All, func(t *testing.T, name testenv.Name) {
		t.Helper()
		settleEveryKindOfKey(t, operationOn(t, allstores.Open(t, name), idem.AtMostOnce))
	})
}

func settleEveryKindOfKey(t *testing.T, op *idem.Operation) {
	t.Helper()
	long := strings.Repeat("é", 200)
	requests := [][]string{ // a key, followed by its scopes
		{"k"},
		{"k", "acme"},
		{"k", "globex"},
		{"k", "route", "acme"},
		{long + "1"},
		{long + "2"},
		{"k", "route", long + "1"},
		{"k", "route", long + "2"},
		{"\xff\x00k", "\xfe,1:"},
	}

	store := op.Driver()
	sentBy := map[string][]string{}
	for _, r := range requests {
		sent, _ := timeOutWithStepKey(t.Context(), op, r[0], r[1:]...)
		sentBy[sent] = r
	}
	for _, other := range []idem.Alias{"pay", "payments2", "8:payments,"} {
		_, _ = timeOutWithStepKey(t.Context(), stores.Operation(t, other, store, idem.AtMostOnce), "k")
	}
	testenv.Must(t, idem.Do(t.Context(), "finished", func(context.Context) error { return nil }, idem.On(op)))

	var listed []string
	for u, err := range operationOn(t, store, idem.AtMostOnce).Unknown(t.Context()) {
		testenv.Must(t, err)
		sent := u.StepKey("payout", "pay")
		listed = append(listed, sent)
		wantStoredName(t, u, sentBy[sent])
		wantResolved(t, u, idem.Succeeded(sent), true)
	}
	slices.Sort(listed)
	if want := slices.Sorted(maps.Keys(sentBy)); !slices.Equal(listed, want) {
		t.Errorf("got the step keys %q, want %q", listed, want)
	}

	for sent, r := range sentBy {
		if got, err := timeOutWithStepKey(t.Context(), op, r[0], r[1:]...); got != sent || err != nil {
			t.Errorf("the retry of %q got %q, %v, want %q", r, got, err, sent)
		}
	}
}

// wantStoredName checks that the key and scopes are those of the request, or begin like them if
// they're long.
func wantStoredName(t *testing.T, u idem.UnknownOutcome, request []string) {
	t.Helper()
	matches := func(got, want string) bool {
		return got == want || len(want) > 255 && strings.HasPrefix(got, want[:100])
	}
	if got := append([]string{u.Key}, u.Scopes...); !slices.EqualFunc(got, request, matches) {
		t.Errorf("got the key and scopes %q, want %q", got, request)
	}
}

// claimAndCrash claims a key of the operation "payments", and returns once the lease expired.
func claimAndCrash(t *testing.T, op *idem.Operation, key string) driver.ClaimParams {
	t.Helper()
	claim := driver.ClaimParams{
		Key: driver.Key{Scope: "payments", ID: key}, Token: stores.NewToken(), Lease: time.Millisecond, OnLapse: driver.Uncertain,
		Guarantee: driver.AtMostOnce, Retention: driver.RetainForever, Format: engine.RecordFormat,
	}
	testenv.Must(t, testenv.ErrorOf(op.Driver().Claim(t.Context(), claim)))
	for {
		record, _, err := op.Inspect(t.Context(), key)
		testenv.Must(t, err)
		if record.State == driver.StateUncertain {
			return claim
		}
	}
}

func TestCrashedCallIsSettledByExactlyOneOperator(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.Durable, func(t *testing.T, name testenv.Name) {
		t.Helper()
		op := operationOn(t, allstores.Open(t, name), idem.AtMostOnce)
		claimAndCrash(t, op, "k")
		u := onlyUnknown(t, op)
		if u.Fence == 0 || u.ClaimedAt.IsZero() || !u.EndedAt.After(u.ClaimedAt) || u.LifeLeft != idem.RetainForever {
			t.Errorf("got %+v, want a fence, an end after the claim, and no expiry", u)
		}

		var operators sync.WaitGroup
		var winners atomic.Int32
		for i := range 8 {
			operators.Go(func() {
				settled, err := u.Resolve(t.Context(), []idem.Outcome{idem.NotRun(), idem.Succeeded("paid")}[i%2])
				if err != nil {
					t.Error(err)
				}
				if settled {
					winners.Add(1)
				}
			})
		}
		operators.Wait()
		if got := winners.Load(); got != 1 {
			t.Errorf("got %d operators who settled the record, want 1", got)
		}
	})
}

func TestRunThatEndsAfterItWasListedIsNotSettled(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.Durable, func(t *testing.T, name testenv.Name) {
		t.Helper()
		op := operationOn(t, allstores.Open(t, name), idem.AtMostOnce)
		claim := claimAndCrash(t, op, "k")
		u := onlyUnknown(t, op)

		time.Sleep(time.Until(u.EndedAt.Add(2 * time.Millisecond))) // until the next tick of the coarsest store's clock

		// The process was only paused, and its request now times out.
		_, err := op.Driver().Complete(t.Context(), driver.CompleteParams{
			Key: claim.Key, Token: claim.Token, To: driver.StateUncertain, Retention: driver.RetainForever, Format: claim.Format,
		})
		testenv.Must(t, err)
		wantResolved(t, u, idem.NotRun(), false)
		wantResolved(t, onlyUnknown(t, op), idem.NotRun(), true)
	})
}

func TestChangedRecordIsLeftAloneWithoutAnError(t *testing.T) {
	t.Parallel()
	runAgain := func(t *testing.T, op *idem.Operation, fn func(context.Context) error) {
		t.Helper()
		testenv.Must(t, op.Resolve(t.Context(), "k", idem.NotRun()))
		go func() { _ = idem.Do(t.Context(), "k", fn, idem.On(op)) }()
		synctest.Wait()
	}
	for name, change := range map[string]func(t *testing.T, op *idem.Operation){
		"settled": func(t *testing.T, op *idem.Operation) {
			t.Helper()
			testenv.Must(t, op.Resolve(t.Context(), "k", idem.Failed(errDeclined)))
		},
		"released": func(t *testing.T, op *idem.Operation) {
			t.Helper()
			testenv.Must(t, op.Resolve(t.Context(), "k", idem.NotRun()))
		},
		"forgotten": func(t *testing.T, op *idem.Operation) {
			t.Helper()
			testenv.Must(t, op.Forget(t.Context(), "k"))
		},
		"expired": func(*testing.T, *idem.Operation) { time.Sleep(25 * time.Hour) },
		"unknown again": func(t *testing.T, op *idem.Operation) {
			t.Helper()
			runAgain(t, op, func(context.Context) error { return context.DeadlineExceeded })
		},
		"running": func(t *testing.T, op *idem.Operation) {
			t.Helper()
			runAgain(t, op, func(ctx context.Context) error { <-ctx.Done(); return nil })
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				op := memoryOperation(t, idem.AtMostOnce, idem.WithRetention(time.Hour))
				_, _ = timeOutWithStepKey(t.Context(), op, "k")
				u := onlyUnknown(t, op)
				change(t, op)

				before, _, err := op.Inspect(t.Context(), "k")
				testenv.Must(t, err)
				wantResolved(t, u, idem.NotRun(), false)
				wantResolved(t, u, idem.Succeeded("paid"), false)
				if after, _, err := op.Inspect(t.Context(), "k"); after != before || err != nil {
					t.Errorf("got the record %+v, %v, want %+v", after, err, before)
				}
			})
		})
	}
}

func TestResolveRejectsAWrongTypeAfterManyOtherCalls(t *testing.T) {
	t.Parallel()
	op, declined := newUnknown(t), &charge{Err: idem.Permanent(errDeclined)}
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	for i := range 2100 { // more than the number of runs whose result types an operation remembers
		_, _ = idem.Execute(t.Context(), "declined-"+strconv.Itoa(i), declined.Run, idem.On(op))
		_, _ = idem.Execute(canceled, "canceled-"+strconv.Itoa(i), declined.Run, idem.On(op))
	}
	wantError(t, op.Resolve(t.Context(), "pay-42", idem.Succeeded("not a receipt")), idem.ErrConfig)
}

func TestMistakeInSettlingIsAnError(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	wrap := func() (*idem.Operation, func(context.Context, string) (receipt, error)) {
		op := operationOn(t, store, idem.AtMostOnce)
		pay, err := idem.Wrap(op, "pay", idem.KeyOf(strings.Clone), func(context.Context, string) (receipt, error) {
			return receipt{}, context.DeadlineExceeded
		}, idem.WithRetention(time.Hour))
		testenv.Must(t, err)
		return op, pay
	}
	_, pay := wrap()
	_, _ = pay(t.Context(), "k")

	op, _ := wrap()
	u := onlyUnknown(t, op)
	for _, wrong := range []idem.Outcome{{}, idem.Failed(nil), idem.Succeeded("a string")} {
		wantError(t, testenv.ErrorOf(u.Resolve(t.Context(), wrong)), idem.ErrConfig)
	}
	wantError(t, testenv.ErrorOf(u.Resolve(t.Context(), idem.NotRun(), nil)), idem.ErrConfig)
	wantError(t, testenv.ErrorOf(idem.UnknownOutcome{Key: "k"}.Resolve(t.Context(), idem.NotRun())), idem.ErrConfig)

	u.Key, u.Scopes, u.Fence = "other", nil, 0
	wantResolved(t, u, idem.Succeeded(receipt{ID: "ch"}), true)
	record, _, _ := op.Inspect(t.Context(), "k", idem.WithScope("pay"))
	if got, err := pay(t.Context(), "k"); got.ID != "ch" || err != nil || record.LifeLeft > time.Hour {
		t.Errorf("the retry got %+v, %v, kept for %v, want the result for the function's retention of an hour", got, err, record.LifeLeft)
	}
}

// repeatingLister lists one record on each page, repeats it, ignores the key space, and fails after
// a number of pages.
type repeatingLister struct {
	driver.Driver

	pagesLeft int
}

func (l *repeatingLister) List(ctx context.Context, p driver.ListParams) (driver.ListResult, error) {
	l.pagesLeft--
	if l.pagesLeft < 0 {
		return driver.ListResult{}, spy.ErrCut
	}
	store, _ := driver.As[driver.Lister](l.Driver)
	page, err := store.List(ctx, driver.ListParams{State: p.State, After: p.After, Limit: 1})
	page.Records = append(page.Records, page.Records...)
	return page, err
}

func TestUnknownReadsAllPagesOrFails(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtMostOnce)
	for i := range 3 {
		_, _ = timeOutWithStepKey(t.Context(), op, strconv.Itoa(i))
	}
	withPages := func(n int) *idem.Operation {
		return operationOn(t, &repeatingLister{Driver: op.Driver(), pagesLeft: n}, idem.AtMostOnce)
	}

	if got := listUnknown(t, withPages(3)); len(got) != 3 {
		t.Errorf("got %+v, want each of the 3 records once", got)
	}
	wantError(t, firstErrorOfUnknown(t.Context(), withPages(2)), idem.ErrStore)
	for _, err := range withPages(1).Unknown(t.Context()) {
		testenv.Must(t, err)
		break // the next page would fail
	}

	err := firstErrorOfUnknown(t.Context(), operationOn(t, struct{ driver.Driver }{op.Driver()}, idem.AtMostOnce))
	if !errors.Is(err, idem.ErrConfig) || !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("without a Lister, got %v, want ErrConfig and ErrUnsupported", err)
	}
}

func TestUnknownNeverSilentlyMissesTheRecordOfALongOperationName(t *testing.T) {
	t.Parallel()
	allstores.Each(t, []testenv.Name{stores.InMemory, testenv.SQLite}, func(t *testing.T, name testenv.Name) {
		t.Helper()
		store := allstores.Open(t, name)
		for _, length := range []int{180, 183, 184, 186, 187, 250, 300} {
			op := stores.Operation(t, idem.Alias(strconv.Itoa(length)+strings.Repeat("n", length-3)), store, idem.AtMostOnce)
			_, _ = timeOutWithStepKey(t.Context(), op, "k", strings.Repeat("s", 100))
			if err := firstErrorOfUnknown(t.Context(), op); err != nil && length > 180 {
				wantError(t, err, idem.ErrConfig)
				continue
			}
			wantResolved(t, onlyUnknown(t, op), idem.NotRun(), true)
		}

		op := stores.Operation(t, idem.Alias(strings.Repeat("n", 300)), store, idem.AtMostOnce)
		_, _ = timeOutWithStepKey(t.Context(), op, "k")
		wantResolved(t, onlyUnknown(t, op), idem.NotRun(), true)
	})
}

func TestUnknownListsAHeldCallButNotItsSteps(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce, idem.WithFailurePolicy(idem.PolicyHold))
	_, _ = timeOutWithStepKey(t.Context(), op, "k")
	if u := onlyUnknown(t, op); u.Key != "k" {
		t.Errorf("got %+v, want the key k", u)
	}
}

func TestOutcomeUnderAFormerNameIsKeptAsLongAsItsFunctionExpects(t *testing.T) {
	t.Parallel()
	const short, long = 24 * time.Hour, 90 * 24 * time.Hour
	renamed := idem.WithFormerKey(func(key string, _ []string) (string, []string) { return key, []string{"send money"} })
	for name, c := range map[string]struct {
		outcome  idem.Outcome
		opts     []idem.WrapOption
		wantKept bool
	}{
		"a result":           {idem.Succeeded("py_1"), []idem.WrapOption{renamed, idem.WithRetention(long)}, true},
		"a failure":          {idem.Failed(errors.New("declined")), []idem.WrapOption{renamed, idem.WithFailureRetention(long)}, true},
		"a shorter function": {idem.Succeeded("py_1"), []idem.WrapOption{renamed, idem.WithRetention(time.Hour)}, false},
		"no former name":     {idem.Succeeded("py_1"), []idem.WrapOption{idem.WithRetention(long)}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				op := stores.Operation(t, "payouts", stores.Memory(t), idem.AtMostOnce, idem.WithRetention(short), idem.WithFailureRetention(short))
				_, _ = timeOutWithStepKey(t.Context(), op, "po-1", "send money")
				pay := func(context.Context, string) (string, error) { return "py_2", nil }
				testenv.Must(t, testenv.ErrorOf(idem.Wrap(op, "pay out", idem.KeyOf(strings.Clone), pay, c.opts...)))
				wantResolved(t, onlyUnknown(t, op), c.outcome, true)

				wantRecord := func(after time.Duration, want bool) {
					time.Sleep(after)
					if _, found, err := op.Inspect(t.Context(), "po-1", idem.WithScope("send money")); found != want || err != nil {
						t.Errorf("after another %v: got %t, %v, want %t", after, found, err, want)
					}
				}
				wantRecord(short-time.Minute, true)
				wantRecord(long-short, c.wantKept)
			})
		})
	}
}

func TestRouteCanBeAddedAfterAListedOutcomeIsSettled(t *testing.T) {
	t.Parallel()
	op := newUnknown(t)
	unchanged := func(value any, _ error) (any, error) { return value, nil }
	testenv.Must(t, idem.AdaptOutcomes(op, "orders", unchanged))
	wantResolved(t, onlyUnknown(t, op), idem.NotRun(), true)
	testenv.Must(t, idem.AdaptOutcomes(op, "refunds", unchanged))
}
