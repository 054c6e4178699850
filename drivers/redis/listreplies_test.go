package idemredis_test

import (
	"context"
	"encoding/base64"
	"errors"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/testenv"
)

func (b *testStore) listedIDs(p driver.ListParams) (ids []string) {
	b.t.Helper()
	testenv.Must(b.t, b.list(p, func(r driver.Record) { ids = append(ids, r.Key.ID) }))
	slices.Sort(ids)
	return ids
}

func TestListShowsACorruptRecordButNoOtherValue(t *testing.T) {
	t.Parallel()
	client := &scriptedClient{server: dial(t, standalone(t))}
	b := client.newStore(t)
	b.mustClaim(claimOf("healthy"), driver.DecisionClaimed)
	b.write(key("corrupt"), []byte("idem\x01"))
	b.write(key("foreign"), []byte("some other value"))
	keys := []any{b.physical(key("healthy")), b.physical(key("corrupt")), b.physical(key("foreign")), b.physical(key("gone"))}
	for _, name := range []string{"8", "x::id", "0::id", "8:payments:", "7:payments:id", "08:payments:healthy", "99:payments:id"} {
		do(t, b.client, "SET", b.prefix+name, "idem\x01", "EX", "600")
		keys = append(keys, b.prefix+name)
	}
	client.replies = map[string]idemredis.Reply{"SCAN": scanReply(keys...)}

	for state, want := range map[driver.State][]string{0: {"corrupt", "healthy"}, driver.StateClaimed: {"healthy"}, driver.StateCompleted: nil} {
		if got := b.listedIDs(driver.ListParams{Limit: 1, State: state}); !slices.Equal(got, want) {
			t.Errorf("with the state %v: got %q, want %q", state, got, want)
		}
	}
}

func TestListReadsEveryMasterAndStartsOverIfOneIsReplaced(t *testing.T) {
	t.Parallel()
	client := scriptedCluster(dial(t, standalone(t)), []string{"a", "b"}, safeMaster("run_id:1"), safeMaster("run_id:2"))
	b := client.newStore(t)
	for addr, node := range client.nodes {
		b.mustClaim(claimOf(addr), driver.DecisionClaimed)
		node.(*scriptedClient).replies["SCAN"] = scanReply(b.physical(key(addr)))
	}
	first, err := b.List(t.Context(), driver.ListParams{Limit: 1})
	testenv.Must(t, err)

	rest := driver.ListParams{Limit: 1, After: first.Next}
	if got := b.listedIDs(rest); !slices.Equal(got, []string{"b:1"}) {
		t.Errorf("got %q after the first page, want the second master's key", got)
	}
	client.nodes["a:1"].(*scriptedClient).replies["INFO"] = safeMaster("run_id:3")["INFO"]
	if got := b.listedIDs(rest); !slices.Equal(got, []string{"a:1", "b:1"}) {
		t.Errorf("got %q after a failover, want both keys", got)
	}
}

func TestListShortensLargeOutcomes(t *testing.T) {
	t.Parallel()
	client := &scriptedClient{server: dial(t, standalone(t))}
	b, p := client.newStore(t), claimOf("pay-1")
	b.mustClaim(p, driver.DecisionClaimed)
	b.mustComplete(p, strings.Repeat("x", 1000))
	client.replies = map[string]idemredis.Reply{"SCAN": scanReply(b.physical(p.Key))}

	for limit, wantWhole := range map[int]bool{0: true, 10: false} {
		page, err := b.List(t.Context(), driver.ListParams{Limit: 10, MaxOutcome: limit})
		if err != nil || len(page.Records) != 1 || (len(page.Records[0].Outcome) == 1000) != wantWhole {
			t.Errorf("with MaxOutcome %d: got %+v and %v, want the whole outcome: %t", limit, page.Records, err, wantWhole)
		}
	}
}

func TestDamagedCursorIsRefused(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for _, cursor := range []string{`{`, `{"d":-1}`, `{"k":["!","YQ=="]}`} {
		after := base64.RawURLEncoding.EncodeToString([]byte(cursor))
		if _, err := b.List(t.Context(), driver.ListParams{Limit: 1, After: after}); !errors.Is(err, driver.ErrInvalid) {
			t.Errorf("%s: got %v, want ErrInvalid", cursor, err)
		}
	}
}

func TestStaleEntriesDoNotHideAnUnfinishedKey(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for _, id := range []string{"deleted", "corrupt", "waiting"} {
		b.releaseUnfinished(claimOf(id))
	}
	do(t, b.client, "DEL", b.physical(key("deleted")))
	b.write(key("corrupt"), []byte("idem\x01"))

	res, err := b.Unfinished(t.Context(), driver.UnfinishedParams{Scope: "payments", Limit: 1, Count: true})
	if err != nil || len(res.Keys) != 1 || res.Keys[0].Key.ID != "waiting" || res.Total != 2 {
		t.Errorf("got %+v and %v, want the waiting key, and an entry for the corrupt one too", res, err)
	}
}

func TestInspectShowsTheInputOfAnUnknownOutcomeOnlyOnRequest(t *testing.T) {
	t.Parallel()
	b, p := setup(t), withInput(atMostOnceOf("pay-1"))
	b.mustClaim(p, driver.DecisionClaimed)
	unknown := driver.CompleteParams{Key: p.Key, Token: p.Token, To: driver.StateUncertain, Retention: time.Hour, Format: 1}
	testenv.Must(t, testenv.ErrorOf(b.Complete(t.Context(), unknown)))
	for unfinished, want := range map[bool]string{true: "input", false: ""} {
		if res, err := b.Inspect(t.Context(), driver.InspectParams{Key: p.Key, Unfinished: unfinished}); err != nil || string(res.Input) != want {
			t.Errorf("with Unfinished=%t: got %q and %v, want %q", unfinished, res.Input, err, want)
		}
	}
}

func TestListRefusesAnInvalidRequestAndReportsAFailedScan(t *testing.T) {
	t.Parallel()
	client := &scriptedClient{replies: safeMaster()}
	client.replies["SCAN"] = idemredis.Reply{Err: errRequestFailed}
	for p, want := range map[driver.ListParams]error{
		{Limit: 0}: driver.ErrInvalid,
		{Limit: 1, After: base64.RawURLEncoding.EncodeToString([]byte("{ }")) + "!"}: driver.ErrInvalid,
		{Limit: 1}: errRequestFailed,
	} {
		if _, err := client.newStore(t).List(t.Context(), p); !errors.Is(err, want) {
			t.Errorf("%+v: got %v, want %v", p, err, want)
		}
	}
}

// A driver may ignore a key space, so a listing without a state may include other scopes.
func TestListKeepsToItsScopeAndWithAStateToItsKeySpace(t *testing.T) {
	t.Parallel()
	client := &scriptedClient{server: dial(t, standalone(t))}
	b := client.newStore(t)
	var keys []string
	for id, scope := range map[string]string{"plain": "payments", "nested": identity.JoinScope("payments", "eu"), "other": "refunds"} {
		p := claimOf(id)
		p.Key.Scope = scope
		b.mustClaim(p, driver.DecisionClaimed)
		keys = append(keys, b.physical(p.Key))
	}
	client.intercept = func(command idemredis.Command) *idemredis.Reply {
		if command[0] != "SCAN" {
			return nil
		}
		var found []any
		for _, k := range slices.Repeat(keys, 2) { // SCAN may return a key twice
			if matches, _ := path.Match(command[3], k); matches {
				found = append(found, k)
			}
		}
		reply := scanReply(found...)
		return &reply
	}

	for p, want := range map[driver.ListParams][]string{
		{Scope: "payments"}:                                {"plain"},
		{KeySpace: "payments"}:                             {"nested", "other", "plain"},
		{KeySpace: "payments", State: driver.StateClaimed}: {"nested", "plain"},
		{KeySpace: identity.JoinScope("payments", "eu"), State: driver.StateClaimed}: {"nested"},
	} {
		p.Limit = 10
		if got := b.listedIDs(p); !slices.Equal(got, want) {
			t.Errorf("%+v: got %q, want %q", p, got, want)
		}
	}
}

// pipelineMeasuringClient remembers the most commands that it sent at a time.
type pipelineMeasuringClient struct {
	scriptedClient

	longest int
}

func (c *pipelineMeasuringClient) Do(ctx context.Context, commands ...idemredis.Command) []idemredis.Reply {
	c.longest = max(c.longest, len(commands))
	return c.scriptedClient.Do(ctx, commands...)
}

func TestOnlyAListingByStateUsesSmallRequests(t *testing.T) {
	t.Parallel()
	var keys []any
	for i := range 100 {
		keys = append(keys, idemredis.DefaultPrefix+key(strconv.Itoa(i)).String())
	}
	for state, want := range map[driver.State]struct {
		scanCount string
		pipeline  int
	}{0: {"1000", 100}, driver.StateUncertain: {"250", 25}} {
		client := &pipelineMeasuringClient{replies: safeMaster()}
		client.replies["EVALSHA"] = idemredis.Reply{Value: []any{int64(0)}}
		client.replies["SCAN"] = idemredis.Reply{Err: errors.New("the wrong COUNT")}
		client.replies["SCAN 0 MATCH "+idemredis.DefaultPrefix+"[1-9]* COUNT "+want.scanCount] = scanReply(keys...)
		store, err := idemredis.NewWithClient(client)
		testenv.Must(t, err)
		if _, err := store.List(t.Context(), driver.ListParams{Limit: 1000, State: state}); err != nil || client.longest != want.pipeline {
			t.Errorf("with the state %v: got %v and %d commands at a time, want %d", state, err, client.longest, want.pipeline)
		}
	}
}

// Keys that don't fit in a page would make its cursor long.
func TestListScansOnlyForTheKeysThatItsPageLacks(t *testing.T) {
	t.Parallel()
	client := &scriptedClient{replies: safeMaster()}
	b := client.newStore(t)
	var keys []any
	for i := range 80 {
		keys = append(keys, b.physical(key(strconv.Itoa(i))))
	}
	client.replies["EVALSHA"] = idemredis.Reply{Value: []any{int64(16), "idem"}} // a corrupt record
	client.replies["SCAN 0"] = idemredis.Reply{Value: []any{"7", keys}}
	client.replies["SCAN 7"] = scanReply()

	var counts []string
	client.intercept = func(command idemredis.Command) *idemredis.Reply {
		if command[0] == "SCAN" {
			counts = append(counts, command[len(command)-1])
		}
		return nil
	}
	if _, err := b.List(t.Context(), driver.ListParams{Limit: 100}); err != nil || !slices.Equal(counts, []string{"100", "25"}) {
		t.Errorf("got %v after scanning %q keys, want 100 and then 25", err, counts)
	}
}

func TestSearchForFailedJobsReadsNoOtherRecords(t *testing.T) {
	t.Parallel()
	var pattern string
	client := &scriptedClient{replies: safeMaster()}
	client.replies["SCAN"] = scanReply()
	client.intercept = func(command idemredis.Command) *idemredis.Reply {
		if command[0] == "SCAN" {
			pattern = command[3]
		}
		return nil
	}
	b := client.newStore(t)
	testenv.Must(t, testenv.ErrorOf(b.List(t.Context(), driver.ListParams{Limit: 10, FailedJobs: true})))

	for scope, want := range map[string]bool{"emails": false, "emails" + identity.JobScopePart: true} {
		if got, _ := path.Match(pattern, b.physical(driver.Key{Scope: scope, ID: "receipt"})); got != want {
			t.Errorf("the pattern %q matches the scope %q: got %t, want %t", pattern, scope, got, want)
		}
	}
}
