package idemkv

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/kvmem"
	"github.com/idem-go/idem/internal/testenv/suites/latecall"
)

func inBubbleForEachKind(t *testing.T, test func(t *testing.T, b *kvmem.Backend)) {
	t.Helper()
	eachKind(t, func(t *testing.T, kind kvmem.Kind) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) { test(t, &kvmem.Backend{Kind: kind}) })
	})
}

// everyKindOfWrite makes the driver write in all the ways that it has. It ignores errors, as the
// store may have failed.
func everyKindOfWrite(t *testing.T, s *Store) {
	t.Helper()
	ctx := t.Context()
	for _, p := range []driver.ClaimParams{claimOf("plain"), resumable(claimOf("forgotten")), resumable(atMostOnce(claimOf("released")))} {
		won, _ := s.Claim(ctx, p)
		_, _ = s.Renew(ctx, driver.RenewParams{Key: p.Key, Token: p.Token, Lease: time.Minute})

		step := claimOf("step of " + p.Key.ID)
		_, _ = s.Claim(ctx, step)
		done := completionOf(step, "step")
		done.Step = &driver.StepOf{Key: p.Key, Generation: won.Generation}
		_, _ = s.Complete(ctx, done)

		if p.Key.ID == "released" {
			_, _ = s.Release(ctx, driver.ReleaseParams{Key: p.Key, Token: p.Token, Unfinished: true})
			_, _ = s.Postpone(ctx, driver.PostponeParams{Key: p.Key, Fence: won.Fence, For: time.Minute, Format: 1})
			continue
		}
		done = completionOf(p, "outcome")
		done.Tombstone = day
		_, _ = s.Complete(ctx, done)
		if p.Key.ID == "forgotten" {
			_, _ = s.Resolve(ctx, driver.ResolveParams{Key: p.Key, Fence: won.Fence, Action: driver.ResolveForget, Format: 1})
		}
	}

	for _, pause := range []time.Duration{time.Second, 2 * time.Hour, 2 * day, 2 * day} {
		_, _ = s.Unfinished(ctx, driver.UnfinishedParams{Scope: scope, Limit: 10})
		time.Sleep(pause)
		_, _ = s.Purge(ctx, driver.PurgeParams{Limit: 10})
	}
}

func TestCrashAfterAnyWriteLosesNoRecordAndLeavesNoKey(t *testing.T) {
	t.Parallel()
	eachKind(t, func(t *testing.T, kind kvmem.Kind) {
		t.Helper()
		crashed := true
		for last := int64(1); crashed && !t.Failed(); last++ {
			synctest.Test(t, func(t *testing.T) {
				b := &kvmem.Backend{Kind: kind}
				var writes atomic.Int64
				everyKindOfWrite(t, withoutSweeps(newStore(t, hooked{b, func(c call, send func()) error {
					if writes.Load() >= last || c.writes() && writes.Add(1) > last {
						return errFault
					}
					send()
					return nil
				}})))
				crashed = writes.Load() >= last
				if !crashed && last < 50 {
					t.Errorf("the calls have made only %d writes", last)
				}

				checkEntries(t, b, nil)
				finishAndPurge(t, b, nil)
			})
		}
	})
}

func TestAtMostOnceFunctionRunsOnceWhicheverReplyIsLost(t *testing.T) {
	t.Parallel()
	for lost := int64(1); lost <= 4; lost++ {
		for _, twice := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				var requests atomic.Int64
				store := newStore(t, hooked{&kvmem.Backend{}, func(_ call, send func()) error {
					send()
					switch {
					case requests.Add(1) != lost:
					case twice: // the client repeats the request, and reports a mismatch
						send()
					default:
						return errFault
					}
					return nil
				}})
				op, err := idem.New("payments", store, idem.AtMostOnce)
				testenv.Must(t, err)
				requests.Store(lost) // the fault is for the call, which a failed check would refuse
				testenv.Must(t, op.Verify(t.Context()))
				requests.Store(0)

				runs := 0
				for range 2 {
					if got, err := charge(t.Context(), op, "order", &runs); got != 1 || err != nil {
						t.Errorf("with reply %d lost (repeated: %v), the call returned %d, %v; want 1", lost, twice, got, err)
					}
					testenv.Must(t, op.Drain(t.Context()))
				}
			})
		}
	}
}

func TestFaultInAnyRequestOfALateCallAllowsNoRun(t *testing.T) {
	t.Parallel()
	inBubbleForEachKind(t, func(t *testing.T, b *kvmem.Backend) {
		t.Helper()
		for _, fault := range []struct{ arrives, hangs bool }{{}, {arrives: true}, {hangs: true}, {arrives: true, hangs: true}} {
			var requestsUntilFault atomic.Int64
			store := withoutSweeps(newStore(t, hooked{b, func(_ call, send func()) error {
				if requestsUntilFault.Add(-1) != 0 {
					send()
					return nil
				}
				if fault.hangs {
					time.Sleep(time.Minute)
				}
				if fault.arrives {
					send()
				}
				return errFault
			}}))
			for _, situation := range latecall.Situations {
				situation.Check(t, store, func(n int, _ func()) func() bool {
					requestsUntilFault.Store(int64(n))
					return func() bool { return requestsUntilFault.Swap(0) <= 0 }
				})
			}
		}
		time.Sleep(time.Minute) // the last request that hangs ends
	})
}

func TestPausedWriterDoesNotOverwriteALaterRecord(t *testing.T) {
	t.Parallel()
	inBubbleForEachKind(t, func(t *testing.T, b *kvmem.Backend) {
		t.Helper()
		slow, resume := pausing(b, func(c call) bool { return c.writesRecord() && c.revision != "" })
		paused := withoutSweeps(newStore(t, slow))
		first := claimOf("order")
		expect(t, paused, first, driver.DecisionClaimed)
		go func() {
			if _, err := paused.Complete(t.Context(), completionOf(first, "outdated")); err == nil {
				t.Error("the outdated owner has completed the record")
			}
		}()

		time.Sleep(3 * day)
		other := withoutSweeps(newStore(t, b))
		if purged := purge(t, other).Purged; purged != 1 {
			t.Errorf("%d records were purged, want 1", purged)
		}
		second := claimOf("order") // if its revision started again, it would be that of the first claim
		expect(t, other, second, driver.DecisionClaimed)

		resume()
		synctest.Wait()
		expect(t, other, claimOf("order"), driver.DecisionInFlight)
		complete(t, other, completionOf(second, "current"))
	})
}

func TestPausedPurgeDoesNotDeleteALaterRecord(t *testing.T) {
	t.Parallel()
	inBubbleForEachKind(t, func(t *testing.T, b *kvmem.Backend) {
		t.Helper()
		s := withoutSweeps(newStore(t, b))
		run(t, s, claimOf("order"), "first")
		time.Sleep(day)

		slow, resume := pausing(b, call.writesRecord)
		paused := withoutSweeps(newStore(t, slow))
		go purge(t, paused)
		synctest.Wait()

		purge(t, s)
		run(t, s, claimOf("order"), "second")
		resume()
		synctest.Wait()
		expect(t, s, claimOf("order"), driver.DecisionCompleted)
	})
}

func TestCleanerDoesNotTakeTheEntryOfAWriterThatIsAboutToSwap(t *testing.T) {
	t.Parallel()
	for _, exists := range []bool{false, true} {
		t.Run(fmt.Sprint("the record exists: ", exists), func(t *testing.T) {
			t.Parallel()
			inBubbleForEachKind(t, func(t *testing.T, b *kvmem.Backend) {
				t.Helper()
				cleaner := withoutSweeps(newStore(t, b))
				if exists {
					earlier := claimOf("order")
					expect(t, cleaner, earlier, driver.DecisionClaimed)
					_, err := cleaner.Release(t.Context(), driver.ReleaseParams{Key: earlier.Key, Token: earlier.Token, Keep: day})
					testenv.Must(t, err)
					purge(t, cleaner)
				}

				slow, resume := pausing(b, call.writesRecord)
				writer := withoutSweeps(newStore(t, slow))
				go func() {
					if _, err := writer.Claim(t.Context(), resumable(claimOf("order"))); err != nil {
						t.Error(err)
					}
				}()
				time.Sleep(2 * lease)
				unfinished(t, cleaner)
				resume()

				time.Sleep(2 * lease)
				if got := unfinished(t, cleaner); !slices.Equal(got, []string{"order"}) {
					t.Errorf("the unfinished keys are %q, want the order", got)
				}
			})
		})
	}
}

func TestClaimThatArrivesAfterAnotherRecordHasComeAndGoneIsNotGranted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &kvmem.Backend{}
		slow, resume := pausing(b, call.writesRecord)
		paused := withoutSweeps(newStore(t, slow))
		go func() {
			if res, err := paused.Claim(t.Context(), claimOf("order")); !errors.Is(err, driver.ErrUnknown) {
				t.Errorf("the claim with the old fence returned %v, %v; want ErrUnknown", res.Decision, err)
			}
		}()

		time.Sleep(time.Second)
		other := withoutSweeps(newStore(t, b))
		run(t, other, claimOf("order"), "outcome")
		time.Sleep(day)
		purge(t, other)
		resume()
		synctest.Wait()

		if keys := b.Keys(); len(keys) != 1 || !strings.HasPrefix(keys[0], recordFolder) {
			t.Errorf("the backend has %q, want only a record without its entry", keys)
		}
		finishAndPurge(t, b, nil)
	})
}

func TestChangeGivesUpIfEverySwapFails(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &kvmem.Backend{}
		s := newStore(t, hooked{b, func(c call, send func()) error {
			if c.writesRecord() {
				b.Set(c.key, new(storedRecord).encode(newNonce()))
			}
			send()
			return nil
		}})
		if _, err := s.Claim(t.Context(), claimOf("order")); !errors.Is(err, errContended) {
			t.Errorf("got %v, want %v", err, errContended)
		}
		if keys := b.Keys(); len(keys) != 1 {
			t.Errorf("the backend has %q, want no entries of the failed tries", keys)
		}
	})
}

func TestRepeatedClaimGivesALateRecordItsEntries(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &kvmem.Backend{}
		var deliver func()
		delaying := withoutSweeps(newStore(t, hooked{b, func(c call, send func()) error {
			if c.writesRecord() {
				deliver = send
				return errFault
			}
			send()
			return nil
		}}))
		p := resumable(claimOf("order"))
		if _, err := delaying.Claim(t.Context(), p); !errors.Is(err, driver.ErrUnknown) {
			t.Fatalf("got %v, want ErrUnknown", err)
		}

		time.Sleep(day)
		s := withoutSweeps(newStore(t, b))
		unfinished(t, s) // deletes the entry
		deliver()

		expect(t, s, p, driver.DecisionClaimed)
		if got := unfinished(t, s); !slices.Equal(got, []string{"order"}) {
			t.Errorf("the unfinished keys are %q, want the order", got)
		}
	})
}
