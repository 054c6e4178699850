package tests_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func scoped(ids string) (opts []idem.ExecuteOption) {
	for _, id := range ids {
		switch id {
		case '-': // a call without a scope
			opts = append(opts, idem.WithUniqueKeys())
		case '^':
			opts = append(opts, idem.WithOuterScope())
		default:
			opts = append(opts, idem.WithScope(string(id)))
		}
	}
	return opts
}

// orderIn makes a call with WithOuterScope, whose result is the path. The path has a word for each
// call around it, with a letter for each of its scopes. "^" stands for WithOuterScope.
func orderIn(t *testing.T, orders *idem.Operation, path string, opts ...idem.ExecuteOption) (string, error) {
	t.Helper()
	call := func(ctx context.Context) (string, error) {
		own := func(context.Context) (string, error) { return path, nil }
		return idem.Execute(ctx, "1001", own, append(opts, idem.On(orders), idem.WithOuterScope())...)
	}
	words := strings.Fields(path)
	for i := range words {
		inner, around := call, append(scoped(words[len(words)-1-i]), idem.On(memoryOperation(t, idem.AtLeastOnce)))
		call = func(ctx context.Context) (string, error) { return idem.Execute(ctx, "request", inner, around...) }
	}
	return call(t.Context())
}

// orderAt makes the call that an earlier release made for a path whose distinct scopes are ids.
func orderAt(t *testing.T, orders *idem.Operation, ids string, opts ...idem.ExecuteOption) (string, error) {
	t.Helper()
	earlier := func(context.Context) (string, error) { return "earlier", nil }
	return idem.Execute(t.Context(), "1001", earlier, append(append(opts, idem.On(orders)), scoped(ids)...)...)
}

// pathsOf returns all paths of a shape, in which each "x" is 1 or 2.
func pathsOf(shape string) []string {
	if !strings.Contains(shape, "x") {
		return []string{shape}
	}
	return append(pathsOf(strings.Replace(shape, "x", "1", 1)), pathsOf(strings.Replace(shape, "x", "2", 1))...)
}

func wantOwnOrders(t *testing.T, orders *idem.Operation, seed uint64, shapes ...string) {
	t.Helper()
	var paths []string
	for _, shape := range shapes {
		paths = append(paths, pathsOf(shape)...)
	}
	rand.New(rand.NewPCG(seed, 0)).Shuffle(len(paths), func(i, j int) { paths[i], paths[j] = paths[j], paths[i] })

	for _, path := range append(paths, paths...) {
		if got, err := orderIn(t, orders, path); got != path {
			t.Fatalf("seed %d: the caller %q got %q, %v", seed, path, got, err)
		}
	}
}

func TestCallersWithRepeatedIDsGetTheirOwnAnswers(t *testing.T) {
	t.Parallel()
	for _, shapes := range [][]string{{"x", "xx", "xxx", "xxxx"}, {"x x x"}, {"x x xx"}, {"xx x x"}, {"x ^x x"}, {"x x^ xx"}, {"x", "x ^x", "x ^x ^x"}} {
		t.Run(fmt.Sprint(shapes), func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(10) {
				wantOwnOrders(t, memoryOperation(t, idem.AtMostOnce, idem.WithLocalCache(100)), seed, shapes...)
			}
		})
	}
}

func TestCallersWithRepeatedIDsAreKeptApartOnEveryStore(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.All, func(t *testing.T, name testenv.Name) {
		t.Helper()
		for _, g := range allstores.Guarantees(name) {
			wantOwnOrders(t, operationOn(t, allstores.Open(t, name), g, idem.WithLocalCache(100)), 1, "x", "xx", "xxx")
		}
	})
}

func TestScopesThatAreInheritedOrRepeatedKeepTheirKey(t *testing.T) {
	t.Parallel()
	for path, ids := range map[string]string{"12": "12", "1 2": "12", "1 ^": "1", "1 ^2 ^": "12", "1 2^": "12", "1 1": "1", "1 12 12": "12", "1 1 2": "12", "1 - 1": "1"} {
		orders := memoryOperation(t, idem.AtLeastOnce)
		_, _ = orderAt(t, orders, ids)
		if got, err := orderIn(t, orders, path); got != "earlier" {
			t.Errorf("the caller %q got %q, %v, want the record with the scopes %s", path, got, err, ids)
		}
	}
}

func TestRecordOfMergedScopesIsUsedOnlyByItsRequest(t *testing.T) {
	t.Parallel()
	orders := memoryOperation(t, idem.AtLeastOnce)
	_, _ = orderAt(t, orders, "12", idem.WithFingerprint("112"))
	for path, want := range map[string]string{"112": "earlier", "121": "121"} {
		if got, err := orderIn(t, orders, path, idem.WithFingerprint(path)); got != want {
			t.Errorf("the caller %q got %q, %v, want %q", path, got, err, want)
		}
	}

	orders = memoryOperation(t, idem.AtLeastOnce)
	_, _ = orderAt(t, orders, "12")
	_, err := orderIn(t, orders, "112")
	wantError(t, err, idem.ErrOutcomeUnknown)
}

func TestOwnerOfTheProgramDoesNotDecideWhoseRecordIsUsed(t *testing.T) {
	t.Parallel()
	for _, owner := range []string{"", "worker 3 (nested)", strings.Repeat("ü", driver.MaxOwner)} {
		named := idem.WithOwner(func(context.Context) string { return owner })
		orders := memoryOperation(t, idem.AtLeastOnce, named)
		_, _ = orderAt(t, orders, "12", idem.WithFingerprint(500))
		if got, err := orderIn(t, orders, "112", idem.WithFingerprint(500)); got != "earlier" {
			t.Errorf("owner %q: got %q, %v, want the earlier result", owner, got, err)
		}
		wantOwnOrders(t, memoryOperation(t, idem.AtLeastOnce, named), 1, "xx", "xxx")
	}
}

func TestFormerKeyOfMergedScopesIsFollowed(t *testing.T) {
	t.Parallel()
	orders := memoryOperation(t, idem.AtLeastOnce)
	_, _ = orderAt(t, orders, "v12", idem.WithFingerprint(500))
	former := idem.WithFormerKey(func(key string, scopes []string) (string, []string) { return key, append([]string{"v"}, scopes...) })
	if got, err := orderIn(t, orders, "112", former, idem.WithFingerprint(500)); got != "earlier" {
		t.Errorf("got %q, %v, want the earlier result", got, err)
	}
}

func TestDriverThatCannotLookRefusesEqualScopesUntilItCan(t *testing.T) {
	t.Parallel()
	var store driver.Driver = stores.Memory(t)
	orders, same := operationOn(t, basicDriver{store}, idem.AtLeastOnce), idem.WithFingerprint(500)
	_, _ = orderAt(t, orders, "12", same)
	for _, path := range []string{"112", "121"} {
		testenv.WantMessage(t, testenv.ErrorOf(orderIn(t, orders, path, same)), "WithOuterScope", "driver.Inspector", "Unwrap")
	}
	if got, err := orderIn(t, orders, "123", same); got != "123" {
		t.Errorf("a caller with distinct scopes got %q, %v", got, err)
	}
	if got, err := orderIn(t, operationOn(t, store, idem.AtLeastOnce), "112", same); got != "earlier" {
		t.Errorf("with an Inspector, got %q, %v, want the earlier result", got, err)
	}
}

func TestFormerKeyIsATenantsOwnOnlyIfItIsMadeOfTheTenant(t *testing.T) {
	t.Parallel()
	const tenant = "1"
	for name, row := range map[string]struct {
		former func(key, scope string) string
		own    bool
	}{
		"joined":            {func(key, scope string) string { return scope + ":" + key }, true},
		"joined from a var": {func(key, _ string) string { return tenant + ":" + key }, true},
		"JoinKey":           {func(key, _ string) string { return idem.JoinKey(tenant, key) }, true},
		"with words":        {func(key, scope string) string { return "tenant" + scope + "/order" + key }, true},
		"in the key":        {func(key, _ string) string { return "order-" + key }, false},
		"in a version":      {func(key, _ string) string { return "v1:" + key }, false},
		"in a part":         {func(key, _ string) string { return "shop-1-" + key }, false},
		"in a length":       {func(key, _ string) string { return idem.JoinKey("x", key) }, false},
	} {
		orders := memoryOperation(t, idem.AtLeastOnce)
		order := func(key, receipt string, opts ...idem.ExecuteOption) (string, error) {
			return idem.Execute(t.Context(), key, func(context.Context) (string, error) { return receipt, nil }, append(opts, idem.On(orders))...)
		}
		former := idem.WithFormerKey(func(key string, scopes []string) (string, []string) { return row.former(key, scopes[0]), nil })
		_, _ = order(row.former("1001", tenant), "earlier")

		got, err := order("1001", "own", idem.WithScope(tenant), former)
		if row.own && got != "earlier" || !row.own && !errors.Is(err, idem.ErrConfig) {
			t.Errorf("%s: got %q, %v; the former record is the tenant's: %v", name, got, err, row.own)
		}
		if got, err := order("1002", "own", idem.WithScope(tenant), former); got != "own" {
			t.Errorf("%s: a new request got %q, %v", name, got, err)
		}
	}
}

func TestFormerScopeStandsForOnlyOneOfEqualScopes(t *testing.T) {
	t.Parallel()
	orders := memoryOperation(t, idem.AtLeastOnce)
	_, _ = orderAt(t, orders, "1")
	_, err := orderAt(t, orders, "11", withoutFirstScope)
	wantError(t, err, idem.ErrConfig)
}

func TestResumedRunGivesANestedCallTheSameKey(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op, pay, north := memoryOperation(t, idem.AtLeastOnce), new(charge), idem.WithScope("north")
		payments := memoryOperation(t, idem.AtMostOnce)
		order, err := idem.Wrap(op, "order", keyIsInput, afterFirstStep(func(ctx context.Context) (bool, error) {
			return false, idem.Do(ctx, "invoice", func(ctx context.Context) error {
				_, err := idem.Execute(ctx, "pay-42", pay.Run, idem.On(payments), idem.WithOuterScope())
				return cmp.Or(err, context.DeadlineExceeded)
			}, idem.On(op), north)
		}), north, idem.Resumable())
		testenv.Must(t, err)

		_, _ = order(t.Context(), "order-7")
		resumeFor(t, op, time.Minute)
		record, _, err := op.Inspect(t.Context(), "order-7", idem.WithScope("order"), north)
		if err != nil || record.Attempt < 2 || pay.Runs.Load() != 1 {
			t.Errorf("got %d payments in %d runs (%v), want one payment in several runs", pay.Runs.Load(), record.Attempt, err)
		}
	})
}
