package idemredis_test

import (
	"bytes"
	"context"
	"errors"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/callstate"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// crashBeforeIndexing leaves an expired claim that has an input, but no entry in Resume's index.
func (b *testStore) crashBeforeIndexing(p driver.ClaimParams) {
	b.t.Helper()
	b.mustClaim(withInput(p), driver.DecisionClaimed)
	b.age(p.Key, 2*p.Lease)
	do(b.t, b.client, "EVAL", "redis.call('DEL', KEYS[1])", "1", b.indexShardOf(p.Key))
}

func (b *testStore) indexShardOf(k driver.Key) string {
	return b.prefix + "~unfinished:" + k.Scope + ":" + strconv.Itoa(int(crc32.ChecksumIEEE([]byte(k.ID))%16))
}

func TestInspectIndexesACrashedCallWithoutChangingItsRecord(t *testing.T) {
	t.Parallel()
	for name, options := range onOneAndMany {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, p := setupOn(t, dial(t, options(t))), claimOf("pay-1")
			b.crashBeforeIndexing(p)
			b.mustInspect(driver.InspectParams{Key: p.Key, Unfinished: true})
			if keys := b.unfinishedKeys(); len(keys) != 0 {
				t.Fatalf("got %+v after an operator's read, want no key", keys)
			}

			before := b.read(p.Key)
			fence := b.mustInspect(driver.InspectParams{Key: p.Key}).Record.Fence
			if keys := b.unfinishedKeys(); len(keys) != 1 || keys[0].Fence != fence || !bytes.Equal(b.read(p.Key), before) {
				t.Errorf("got %+v, want the unchanged record with the fence %d", keys, fence)
			}
		})
	}
}

func TestInspectLeavesAPostponedCallAlone(t *testing.T) {
	t.Parallel()
	b, p := setup(t), claimOf("pay-1")
	b.crashBeforeIndexing(p)
	fence := b.mustInspect(driver.InspectParams{Key: p.Key}).Record.Fence
	testenv.Must(t, testenv.ErrorOf(b.Postpone(t.Context(), driver.PostponeParams{Key: p.Key, Fence: fence, For: time.Hour, Format: p.Format})))
	b.mustInspect(driver.InspectParams{Key: p.Key})
	b.wantEntries("after another read", unfinishedIndex, time.Hour)
}

func TestInspectOnlyReadsEveryOtherRecord(t *testing.T) {
	t.Parallel()
	client := &scriptedClient{server: dial(t, standalone(t))}
	for name, prepare := range map[string]func(*testStore, driver.ClaimParams){
		"missing":  func(*testStore, driver.ClaimParams) {},
		"running":  func(b *testStore, p driver.ClaimParams) { b.mustClaim(withInput(p), driver.DecisionClaimed) },
		"released": func(b *testStore, p driver.ClaimParams) { b.releaseUnfinished(p) },
		"completed": func(b *testStore, p driver.ClaimParams) {
			b.claimAndFinish(withInput(p), driver.StateCompleted, time.Hour)
		},
		"held": func(b *testStore, p driver.ClaimParams) {
			b.claimAndFinish(withInput(p), driver.StateUncertain, time.Hour)
		},
		"crashed without an input": func(b *testStore, p driver.ClaimParams) {
			b.mustClaim(p, driver.DecisionClaimed)
			b.age(p.Key, 2*p.Lease)
		},
		"crashed under AtMostOnce": func(b *testStore, p driver.ClaimParams) { b.crashBeforeIndexing(atMostOnceOf(p.Key.ID)) },
		"crashed, and past its rerun window": func(b *testStore, p driver.ClaimParams) {
			p.Owner = callstate.Owner{Description: "host", Window: time.Minute}.String()
			b.crashBeforeIndexing(p)
		},
	} {
		client.intercept = nil
		b, p := client.newStore(t), claimOf("pay-1")
		prepare(b, p)
		scripts := client.count("EVALSHA")
		if b.mustInspect(driver.InspectParams{Key: p.Key}); *scripts != 1 {
			t.Errorf("%s: got %d scripts, want 1", name, *scripts)
		}
	}
}

func TestStatusDoesNotShortenAWait(t *testing.T) {
	t.Parallel()
	b := setupOn(t, spawn(t, durable...).dial())
	op := stores.Operation(t, "payments", b.Store, idem.AtLeastOnce, idem.WithRetention(idem.RetainForever), idem.WithRerunWindow(time.Hour))
	pay, err := idem.Wrap(op, "debit", idem.KeyOf(strconv.Itoa), func(ctx context.Context, _ int) (int, error) {
		return idem.StepWithLookup(ctx, "debit", idem.Provider{KeyPurpose: "provider", SearchLag: time.Minute},
			func(context.Context, string) (int, error) { return 0, &idem.Waiting{} },
			func(context.Context, string) (int, bool, error) { return 0, false, &idem.Waiting{} })
	}, idem.UntilDone())
	testenv.Must(t, err)
	if _, err := pay(t.Context(), 1); !errors.Is(err, idem.ErrPending) {
		t.Fatalf("got %v, want ErrPending", err)
	}
	testenv.Must(t, op.ResumeOnce(t.Context())) // leaves the call's entry at the end of its wait
	dueTimes := func() []int64 {
		return b.inShards("~unfinished:"+identity.JoinScope("payments", "debit")+":",
			`table.insert(found, tonumber(redis.call('ZRANGE', shard, 0, 0, 'WITHSCORES')[2]))`)
	}

	before := dueTimes()
	if _, err := op.ResultOf[int](t.Context(), "debit", "1"); !errors.Is(err, idem.ErrPending) {
		t.Errorf("got %v, want ErrPending", err)
	}
	if after := dueTimes(); len(before) != 1 || !slices.Equal(after, before) {
		t.Errorf("the call was due at %v and then at %v, want one time that doesn't change", before, after)
	}
}

func TestUserWhoCanOnlyReadIsDeniedTheIndexOnce(t *testing.T) {
	t.Parallel()
	server := spawn(t)
	b, p := setupOn(t, server.dial()), claimOf("pay-1")
	b.crashBeforeIndexing(p)
	for i, permissions := range []string{"~*", "~* +zscore", "~" + b.physical(p.Key)} {
		o := server.options()
		o.Username, o.Password = "reader"+strconv.Itoa(i), "secret"
		do(t, b.client, strings.Fields("ACL SETUSER "+o.Username+" on >secret +@connection +evalsha +eval +time +get "+permissions)...)
		reader := b.on(dial(t, o))
		do(t, b.client, "ACL", "LOG", "RESET")

		for range 3 {
			if res := reader.mustInspect(driver.InspectParams{Key: p.Key}); !res.Record.Unfinished {
				t.Errorf("%s: got %+v, want an unfinished call", permissions, res)
			}
		}
		log, err := do(t, b.client, "ACL", "LOG").ToArray()
		testenv.Must(t, err)
		var denials int64
		for _, entry := range log {
			fields, err := entry.AsMap()
			testenv.Must(t, err)
			count := fields["count"]
			n, err := count.AsInt64()
			testenv.Must(t, err)
			denials += n
		}
		if denials != 1 {
			t.Errorf("%s: the server logged %d denials, want 1", permissions, denials)
		}
	}
}

func TestInspectIndexesACrashedCallAfterAFailedAttempt(t *testing.T) {
	t.Parallel()
	client := &scriptedClient{server: dial(t, standalone(t))}
	b, p := client.newStore(t), claimOf("pay-1")
	b.crashBeforeIndexing(p)
	client.refuse(unfinishedIndex, errRequestFailed)
	b.mustInspect(driver.InspectParams{Key: p.Key})
	client.intercept = nil
	b.mustInspect(driver.InspectParams{Key: p.Key})
	b.wantEntries("after the second read", unfinishedIndex, 0)
}
