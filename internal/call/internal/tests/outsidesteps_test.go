package tests_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/bubblestore"
)

// lookupWithFormerKey sends the key that [bank.request] sends outside of steps.
func (b *bank) lookupWithFormerKey(find func(context.Context, string) (bool, bool, error)) function {
	return func(outer context.Context) error {
		return testenv.ErrorOf(idem.StepWithLookup(outer, "charge", b.provider("provider"),
			func(ctx context.Context, _ string) (bool, error) { return b.send(ctx, keyOf(outer, "provider")) },
			func(ctx context.Context, _ string) (bool, bool, error) { return find(ctx, keyOf(outer, "provider")) }))
	}
}

func findNothing(context.Context, string) (result, found bool, _ error) { return false, false, nil }

func TestLateRunSendsNothingOutsideOfSteps(t *testing.T) {
	t.Parallel()
	for name, rollback := range map[string]func(*bank) function{
		"a plain request": func(b *bank) function { return b.request },
		"a request in a goroutine": func(b *bank) function {
			return func(ctx context.Context) (err error) {
				var running sync.WaitGroup
				running.Go(func() { err = b.request(ctx) })
				running.Wait()
				return err
			}
		},
		"a request after a step":     func(b *bank) function { return inOrder(inStock, b.request) },
		"a request after the lookup": func(b *bank) function { return inOrder(b.lookupWithFormerKey(b.find), b.request) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onEachStore(t, func(t *testing.T, store driver.Driver) {
				t.Helper()
				cards := newCardProvider(losingReplies)
				current := deploy(t, store, cards.lookupWithFormerKey(cards.find))
				current.wantResponse(pending)
				cards.set(healthy)
				time.Sleep(3 * day)

				s := deploy(t, store, rollback(cards))
				s.wantResponse(unknown)
				s.resumeFor(3 * time.Hour)
				s.wantStatus(unknown)
				if last := s.show().LastError; last == nil {
					t.Error("got no last error")
				} else {
					testenv.WantMessage(t, errors.New(last.Failure), "outside of steps")
				}

				current.resumeFor(3 * time.Hour)
				current.wantStatus(paid)
				cards.wantPayments(t, 1)
			})
		})
	}
}

func TestNotRunLetsALateCallSendOutsideOfSteps(t *testing.T) {
	t.Parallel()
	onMemory(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		cards := newCardProvider(losingRequests)
		outage(t, store, cards, 2*day)
		cards.set(healthy)
		s := deploy(t, store, cards.request)
		s.resumeFor(3 * time.Hour)
		s.wantStatus(unknown)

		testenv.Must(t, s.resolve(idem.NotRun(), s.seen()))
		s.wantResponse(paid)
		cards.wantPayments(t, 1)
	})
}

// A request from outside of steps lacks what the search looks for, and the provider ignores the resends that have it.
func TestSearchIsNotTrustedToFindARequestFromOutsideOfSteps(t *testing.T) {
	t.Parallel()
	type history func(t *testing.T, store *bubblestore.Store, stepless function, current *service)
	for name, play := range map[string]history{
		"it timed out": func(t *testing.T, store *bubblestore.Store, stepless function, current *service) {
			t.Helper()
			deploy(t, store, stepless).pay()
			current.pay()
		},
		"it crashed": func(t *testing.T, store *bubblestore.Store, stepless function, current *service) {
			t.Helper()
			crashAfter(t, store, stepless, asIs)
			current.pay()
		},
		"an earlier version sent it": func(t *testing.T, store *bubblestore.Store, stepless function, current *service) {
			t.Helper()
			deploy(t, withoutBegunSteps(store), stepless).pay()
			current.pay()
		},
		"it followed the lookup's own": func(t *testing.T, store *bubblestore.Store, stepless function, current *service) {
			t.Helper()
			current.pay()
			deploy(t, store, stepless).pay()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
				t.Helper()
				cards := newCardProvider(losingReplies)
				s := deploy(t, store, cards.lookupWithFormerKey(findNothing))
				play(t, store, cards.request, s)

				cards.set(healthy)
				time.Sleep(3 * day)
				s.wantResponse(unknown)
				s.wantStatus(unknown)
				cards.wantPayments(t, 1)
			})
		})
	}
}

func TestLookupWithAFormerKeySettlesThePaymentsThatItBegan(t *testing.T) {
	t.Parallel()
	for _, state := range []bankState{losingReplies, losingRequests} {
		onMemory(t, func(t *testing.T, store driver.Driver) {
			t.Helper()
			cards := newCardProvider(state)
			s := deploy(t, store, cards.lookupWithFormerKey(cards.find))
			s.wantResponse(pending)
			s.resumeFor(2 * day)
			cards.set(healthy)
			s.resumeFor(3 * time.Hour)
			s.wantStatus(paid)
			cards.wantPayments(t, 1)
		})
	}
}

// A key that's computed ahead of a lookup looks just like one that's about to be sent without it, as after a
// feature flag is turned off.
func TestKeyThatIsComputedAheadOfALookupWorksOnlyWithinTheWindow(t *testing.T) {
	t.Parallel()
	for _, keepsLookup := range []bool{true, false} {
		for retryAfter, want := range map[time.Duration]status{time.Hour: paid, 3 * day: unknown} {
			onMemory(t, func(t *testing.T, store driver.Driver) {
				t.Helper()
				cards, usesLookup := newCardProvider(losingReplies), true
				s := deploy(t, store, func(ctx context.Context) error {
					key := keyOf(ctx, "provider")
					send := func(ctx context.Context, _ string) (bool, error) { return cards.send(ctx, key) }
					if !usesLookup {
						return testenv.ErrorOf(send(ctx, key))
					}
					find := func(ctx context.Context, _ string) (bool, bool, error) { return cards.find(ctx, key) }
					return testenv.ErrorOf(idem.StepWithLookup(ctx, "charge", cards.provider("provider"), send, find))
				})
				s.wantResponse(pending)

				cards.set(healthy)
				usesLookup = keepsLookup
				time.Sleep(retryAfter)
				if keepsLookup {
					s.wantResponse(want)
				} else { // a success that abandons a lookup is unknown too
					s.wantResponse(unknown)
				}
				cards.wantPayments(t, 1)
			})
		}
	}
}
