package idemredis_test

import (
	"context"
	"errors"
	"math"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
)

// storeCall calls one of a store's methods.
type storeCall func(context.Context, *idemredis.Store) error

// callWith returns a call of a method, such as (*idemredis.Store).Claim.
func callWith[P, R any](method func(*idemredis.Store, context.Context, P) (R, error), p P) storeCall {
	return func(ctx context.Context, s *idemredis.Store) error { return testenv.ErrorOf(method(s, ctx, p)) }
}

func withInput(p driver.ClaimParams) driver.ClaimParams {
	p.Input = []byte("input")
	return p
}

// claimStep claims a step of p's generation, and returns the step's completion.
func (b *testStore) claimStep(p driver.ClaimParams, generation int64) driver.CompleteParams {
	b.t.Helper()
	step := claimOf(p.Key.ID + "/charge")
	b.mustClaim(step, driver.DecisionClaimed)
	completion := completionOf(step, "charged")
	completion.Step = &driver.StepOf{Key: p.Key, Generation: generation, Name: "charge"}
	return completion
}

func (b *testStore) claimWithStep(p driver.ClaimParams) driver.ClaimResult {
	b.t.Helper()
	claim := b.mustClaim(p, driver.DecisionClaimed)
	testenv.Must(b.t, testenv.ErrorOf(b.Complete(b.t.Context(), b.claimStep(p, claim.Generation))))
	return claim
}

// completeAsExpired stores an outcome of which only the tombstone is left by the time of the next
// request.
func (b *testStore) completeAsExpired(p driver.ClaimParams) {
	b.t.Helper()
	completion := completionOf(p, "paid")
	completion.Retention = time.Microsecond
	completion.Tombstone = time.Hour
	testenv.Must(b.t, testenv.ErrorOf(b.Complete(b.t.Context(), completion)))
}

func (b *testStore) releaseUnfinished(p driver.ClaimParams) driver.ClaimResult {
	b.t.Helper()
	claim := b.mustClaim(withInput(p), driver.DecisionClaimed)
	testenv.Must(b.t, testenv.ErrorOf(b.Release(b.t.Context(), driver.ReleaseParams{Key: p.Key, Token: p.Token, Unfinished: true})))
	return claim
}

// storeCalls sets up the records for each kind of call with p's key, and returns that call.
var storeCalls = map[string]func(b *testStore, p driver.ClaimParams) storeCall{
	"a resumable claim": func(_ *testStore, p driver.ClaimParams) storeCall {
		return callWith((*idemredis.Store).Claim, withInput(p))
	},
	"a step": func(b *testStore, p driver.ClaimParams) storeCall {
		return callWith((*idemredis.Store).Complete, b.claimStep(p, b.mustClaim(p, driver.DecisionClaimed).Generation))
	},
	"a step's claim": func(b *testStore, p driver.ClaimParams) storeCall {
		return callWith((*idemredis.Store).Claim, b.beginCall(p))
	},
	"a list of begun steps": func(b *testStore, p driver.ClaimParams) storeCall {
		step := b.beginCall(p)
		b.mustClaim(step, driver.DecisionClaimed)
		return callWith((*idemredis.Store).BegunSteps, driver.BegunStepsParams{Key: p.Key, Generation: step.Step.Generation})
	},
	"a list of steps": func(b *testStore, p driver.ClaimParams) storeCall {
		return callWith((*idemredis.Store).Steps, driver.StepsParams{Key: p.Key, Generation: b.claimWithStep(p).Generation})
	},
	"an inspection": func(b *testStore, p driver.ClaimParams) storeCall {
		b.releaseUnfinished(p)
		return callWith((*idemredis.Store).Inspect, driver.InspectParams{Key: p.Key, Unfinished: true})
	},
	"a count of unfinished keys": func(b *testStore, p driver.ClaimParams) storeCall {
		b.releaseUnfinished(p)
		return callWith((*idemredis.Store).Unfinished, driver.UnfinishedParams{Scope: p.Key.Scope, Limit: 10, Count: true})
	},
	"a postponement": func(b *testStore, p driver.ClaimParams) storeCall {
		return callWith((*idemredis.Store).Postpone, driver.PostponeParams{Key: p.Key, Fence: b.releaseUnfinished(p).Fence, For: time.Hour, Format: 1})
	},
	"erasing an outcome": func(b *testStore, p driver.ClaimParams) storeCall {
		claim := b.claimWithStep(p)
		b.completeAsExpired(p)
		return callWith((*idemredis.Store).Resolve, driver.ResolveParams{Key: p.Key, Fence: claim.Fence, Action: driver.ResolveErase, Format: 1})
	},
	"a purge": func(b *testStore, p driver.ClaimParams) storeCall {
		b.mustClaim(p, driver.DecisionClaimed)
		b.completeAsExpired(p)
		return callWith((*idemredis.Store).Purge, driver.PurgeParams{Limit: 1})
	},
	"an export": func(b *testStore, _ driver.ClaimParams) storeCall {
		b.put(pendingPayment("pay-1")...)
		b.put(pendingPayment(strings.Repeat("long", 100))...)
		params := driver.ExportParams{KeySpace: "payments", Yield: func(driver.Entry) error { return nil }}
		return func(ctx context.Context, s *idemredis.Store) error { return s.Export(ctx, params) }
	},
	"an import": func(*testStore, driver.ClaimParams) storeCall {
		return func(ctx context.Context, s *idemredis.Store) error {
			return s.Import(ctx, driver.ImportParams{Entries: pendingPayment("pay-1")})
		}
	},
	"a record's format": func(_ *testStore, p driver.ClaimParams) storeCall {
		return func(ctx context.Context, s *idemredis.Store) error {
			return testenv.ErrorOf(traits.Of(s).FirstFormat.Recognizes(ctx, driver.Record{Key: p.Key, State: driver.StateReleased}))
		}
	},
}

// failNth makes the nth command fail, and returns a function that returns that command, or "" if
// there were too few. An index has many shards, of which only the first one's listings and counts
// are included, and likewise only a scan's first page. MGET is left out, because GET replaces it.
func (c *scriptedClient) failNth(n int) (failed func() string) {
	var failedCommand string
	c.intercept = func(command idemredis.Command) *idemredis.Reply {
		text := strings.Join(command, " ")
		if laterShardPattern.MatchString(text) || command[0] == "SCAN" && command[1] != "0" || command[0] == "MGET" {
			return nil
		}
		n--
		if n != 0 {
			return nil
		}
		failedCommand = text
		return &idemredis.Reply{Err: errRequestFailed}
	}
	return func() string {
		c.intercept = nil
		return failedCommand
	}
}

var laterShardPattern = regexp.MustCompile(`~(unfinished:\w+|erase):[1-9]\d* (due|count)`)

func TestCallReportsAnyRequestThatFails(t *testing.T) {
	t.Parallel()
	client := &scriptedClient{server: dial(t, standalone(t))}
	for name, prepare := range storeCalls {
		for n, failed := 1, "nothing yet"; failed != ""; n++ {
			b := client.newStore(t)
			call := prepare(b, claimOf("pay-1"))
			disarm := client.failNth(n)
			err := call(t.Context(), b.Store)
			failed = disarm()
			if isReported := err != nil && strings.Contains(err.Error(), errRequestFailed.Error()); isReported != (failed != "") || failed == "" && err != nil {
				t.Errorf("%s: got %v after the failure of request %d: %.200q", name, err, n, failed)
			}
		}
	}
}

// Steps that don't expire must keep their review entry, or they would stay forever.
func TestStepsExpireOrAreReviewedLaterWhicheverRequestFails(t *testing.T) {
	t.Parallel()
	client := &scriptedClient{server: dial(t, standalone(t))}
	for n, failed := 1, "nothing yet"; failed != ""; n++ {
		b, p := client.newStore(t), claimOf("pay-1")
		b.claimWithStep(p)
		disarm := client.failNth(n)
		_, _ = b.Complete(t.Context(), completionOf(p, "paid"))
		failed = disarm()

		stepLife, err := do(t, b.client, "PTTL", b.physical(key("pay-1/charge"))).AsInt64()
		testenv.Must(t, err)
		var reviews int64
		for shard := range 16 {
			entries, err := do(t, b.client, "ZCARD", b.prefix+"~review:"+strconv.Itoa(shard)).AsInt64()
			testenv.Must(t, err)
			reviews += entries
		}
		if stepLife < 0 && reviews == 0 {
			t.Errorf("the step stays forever after the failure of request %d: %.200q", n, failed)
		}
	}
}

func TestSearchThatFailsNeverRulesOutTheFirstFormat(t *testing.T) {
	t.Parallel()
	client := &scriptedClient{server: dial(t, standalone(t))}
	const firstFormatRecord = "idem\x01" + "eleven more" + "\x00\x00\x00\x01"
	for _, hasFirstFormat := range []bool{true, false} {
		for n, failed := 1, "nothing yet"; failed != ""; n++ {
			b := client.newStore(t)
			client.replies = map[string]idemredis.Reply{"SCAN": scanReply(b.physical(key("old")))}
			if hasFirstFormat {
				b.write(key("old"), []byte(firstFormatRecord))
			}

			disarm := client.failNth(n)
			during := traits.Of(b).FirstFormat.MayHaveRecords(t.Context())
			failed = disarm()
			after := traits.Of(b).FirstFormat.MayHaveRecords(t.Context())
			first, err := traits.Of(b).FirstFormat.Recognizes(t.Context(), driver.Record{Key: key("other")})
			if during != (hasFirstFormat || failed != "") || after != hasFirstFormat || first != hasFirstFormat || err != nil {
				t.Errorf("with the first format: %t, and the failure of %.100q: got %t, then %t, and for a record, %t and %v",
					hasFirstFormat, failed, during, after, first, err)
			}
		}
	}
}

// scanReply ends a scan, which spares a test from reading every key on the shared server.
func scanReply(keys ...any) idemredis.Reply { return idemredis.Reply{Value: []any{"0", keys}} }

func TestMalformedReplyIsAnError(t *testing.T) {
	t.Parallel()
	server := dial(t, standalone(t))
	claim, list := callWith((*idemredis.Store).Claim, claimOf("pay-1")), callWith((*idemredis.Store).List, driver.ListParams{Limit: 1})
	truncated := "idem\x01\x01\x01\x01\x00\xff\xff" + strings.Repeat("\x00", 80)
	for name, c := range map[string]struct {
		call    storeCall
		command string
		reply   idemredis.Reply
	}{
		"no verdict":         {claim, "EVALSHA", idemredis.Reply{Value: "OK"}},
		"a wrong verdict":    {callWith((*idemredis.Store).Renew, driver.RenewParams{Key: key("k"), Token: driver.Token{1}, Lease: 1}), "EVALSHA", idemredis.Reply{Value: []any{"OK"}}},
		"no record":          {claim, "EVALSHA", idemredis.Reply{Value: []any{int64(10)}}},
		"a truncated record": {claim, "EVALSHA", idemredis.Reply{Value: []any{int64(10), int64(1), int64(2), truncated}}},
		"a failed scan":      {list, "SCAN", idemredis.Reply{Err: errRequestFailed}},
		"no scan result":     {list, "SCAN", idemredis.Reply{Value: "OK"}},
		"a wrong cursor":     {list, "SCAN", idemredis.Reply{Value: []any{"x", []any{}}}},
	} {
		client := &scriptedClient{server: server, replies: map[string]idemredis.Reply{c.command: c.reply}}
		if err := c.call(t.Context(), client.newStore(t).Store); err == nil {
			t.Errorf("%s: got no error", name)
		}
	}
}

func TestParametersThatARecordCannotHoldAreRefused(t *testing.T) {
	t.Parallel()
	b := setup(t)
	longFingerprint := claimOf("pay-1")
	longFingerprint.Fingerprint = make([]byte, math.MaxUint16+1)
	calls := map[string]storeCall{
		"a long fingerprint": callWith((*idemredis.Store).Claim, longFingerprint),
		"no action":          callWith((*idemredis.Store).Resolve, driver.ResolveParams{Key: key("pay-1"), Format: 1}),
		"no delay":           callWith((*idemredis.Store).Postpone, driver.PostponeParams{Key: key("pay-1"), Format: 1}),
		"no limit":           callWith((*idemredis.Store).Unfinished, driver.UnfinishedParams{}),
	}
	if math.MaxInt > math.MaxInt32 {
		p := claimOf("pay-1")
		p.Format = math.MaxInt
		calls["a claim's format"] = callWith((*idemredis.Store).Claim, p)
		calls["a completion's format"] = callWith((*idemredis.Store).Complete, completionOf(p, "paid"))
		calls["a resolution's format"] = callWith((*idemredis.Store).Resolve, driver.ResolveParams{Key: p.Key, Action: driver.ResolveForget, Format: p.Format})
	}
	for name, call := range calls {
		if err := call(t.Context(), b.Store); !errors.Is(err, driver.ErrInvalid) {
			t.Errorf("%s: got %v, want ErrInvalid", name, err)
		}
	}
}

func TestForgetSucceedsOnlyIfItsStepsAreDeleted(t *testing.T) {
	t.Parallel()
	client := &scriptedClient{server: dial(t, standalone(t))}
	for n, failed := 1, "nothing yet"; failed != ""; n++ {
		b, p := client.newStore(t), claimOf("pay-1")
		claim := b.claimWithStep(p)
		b.mustComplete(p, "paid")
		disarm := client.failNth(n)
		_, err := b.Resolve(t.Context(), driver.ResolveParams{Key: p.Key, Fence: claim.Fence, Action: driver.ResolveForget, Format: 1})
		failed = disarm()

		steps, existsErr := do(t, b.client, "EXISTS", b.physical(key("pay-1/charge"))).AsInt64()
		if existsErr != nil || err == nil && steps != 0 || err != nil && !errors.Is(err, errRequestFailed) {
			t.Errorf("got %v and %d steps after the failure of request %d: %.200q", errors.Join(err, existsErr), steps, n, failed)
		}
	}
}

func TestServerErrorsMatchTheirDriverErrors(t *testing.T) {
	t.Parallel()
	server := dial(t, standalone(t))
	for message, want := range map[string]error{
		"LOADING the dataset": driver.ErrConflict, "OOM no memory": driver.ErrBusy, "ERR string exceeds maximum allowed size": driver.ErrTooLarge,
	} {
		client := &scriptedClient{server: server, replies: map[string]idemredis.Reply{"EVALSHA": serverError(t, server, message)}}
		if err := client.newStore(t).tryClaim(claimOf("pay-1")); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", message, err, want)
		}
	}
}
