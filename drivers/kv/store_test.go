package idemkv

import (
	"context"
	"errors"
	"fmt"
	"log"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/kvmem"
)

func TestNewSaysWhatIsWrong(t *testing.T) {
	t.Parallel()
	if _, err := New(nil); err == nil {
		t.Error("New accepted a nil backend")
	}
	for want, option := range map[string]Option{
		"must not be nil":                 nil,
		"(-1s); must be between 0 and":    WithClockSkew(-time.Second),
		"(1h0m0s); must be between 0 and": WithClockSkew(time.Hour),
		"must be at least 8192":           WithMaxValueSize(1000),
		"requires a function":             WithClock(nil),
		"a time after 1970":               WithClock(func() time.Time { return time.Time{} }),
	} {
		if _, err := New(&kvmem.Backend{}, option); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

func TestCallsAloneRemoveAllThatHasExpired(t *testing.T) {
	t.Parallel()
	inBubbleForEachKind(t, func(t *testing.T, b *kvmem.Backend) {
		t.Helper()
		op, err := idem.New("payments", newStore(t, b), idem.AtLeastOnce, idem.WithTombstone(day))
		testenv.Must(t, err)
		key := func(id string) (string, error) { return id, nil }
		pay, err := idem.Wrap(op, "pay", key, func(ctx context.Context, _ string) (int, error) {
			return idem.Step(ctx, "charge", func(context.Context) (int, error) { return 1, nil })
		}, idem.Resumable())
		testenv.Must(t, err)
		for i := range 40 {
			_, err := pay(t.Context(), fmt.Sprint("order-", i))
			testenv.Must(t, err)
		}

		lasting, err := idem.New("lasting", newStore(t, b), idem.AtMostOnce)
		testenv.Must(t, err)
		const days = 5
		for i := range days {
			time.Sleep(day)
			_, err := charge(t.Context(), lasting, fmt.Sprint("later-", i), new(int))
			testenv.Must(t, err)
			synctest.Wait()
		}
		if keys := remains(b); len(keys) != days {
			t.Errorf("the backend has %q, want only the %d records that never expire", keys, days)
		}
	})
}

func TestResumeRunsWhatLaterHasStored(t *testing.T) {
	t.Parallel()
	inBubbleForEachKind(t, func(t *testing.T, b *kvmem.Backend) {
		t.Helper()
		op, err := idem.New("events", newStore(t, b), idem.AtLeastOnce)
		testenv.Must(t, err)
		var runs atomic.Int64
		key := func(id string) (string, error) { return id, nil }
		publish, err := idem.Later(op, "publish", key, func(context.Context, string) error {
			if runs.Add(1) == 1 {
				return idem.Transient(errFault)
			}
			return nil
		})
		testenv.Must(t, err)
		testenv.Must(t, publish(t.Context(), "event"))

		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		_ = op.Resume(ctx) // it returns when ctx ends
		if got := runs.Load(); got != 2 {
			t.Errorf("the function ran %d times, want 2", got)
		}
	})
}

func TestTooLargeInputIsRefusedWithoutARequest(t *testing.T) {
	t.Parallel()
	backend, requests := counted(&kvmem.Backend{})
	p := claimOf("order")
	p.Input = make([]byte, minValueSize)
	_, err := newStore(t, backend, WithMaxValueSize(minValueSize)).Claim(t.Context(), p)
	if n := requests(); !errors.Is(err, driver.ErrTooLarge) || n != 0 {
		t.Errorf("got %v after %d requests, want ErrTooLarge after none", err, n)
	}
}

// silent is a backend that answers no read, and does not wrap the error of its context.
type silent struct{ Backend }

func (silent) Get(ctx context.Context, _ string) ([]byte, string, error) {
	<-ctx.Done()
	return nil, "", errFault
}

func TestRequestEndsAtItsLimitOrWithItsContext(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStore(t, silent{})
		began := time.Now()
		if _, err := s.Claim(t.Context(), claimOf("order")); !errors.Is(err, errFault) || time.Since(began) != wait.Longest {
			t.Errorf("got %v after %v, want the backend's error after %v", err, time.Since(began), wait.Longest)
		}

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := s.Claim(ctx, claimOf("order")); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want the error of the context", err)
		}
	})
}

func wantWarnings(t *testing.T, s *Store, want ...string) {
	t.Helper()
	res, err := s.Verify(t.Context(), driver.VerifyParams{})
	if err != nil || !slices.EqualFunc(res.Warnings, want, strings.Contains) {
		t.Errorf("Verify returned %q, %v; want warnings with %q", res.Warnings, err, want)
	}
}

func TestVerifyWarnsOfRevisionsThatStartAgain(t *testing.T) {
	t.Parallel()
	eachKind(t, func(t *testing.T, kind kvmem.Kind) {
		t.Helper()
		b := &kvmem.Backend{Kind: kind}
		var want []string
		if kind.Restarts {
			want = []string{"marker"}
		}
		wantWarnings(t, newStore(t, b), want...)
		if keys := b.Keys(); len(keys) > 0 {
			t.Errorf("Verify has left %q", keys)
		}
	})
}

func TestVerifyWarnsOfSweepsThatFailOrAreBehind(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var broken atomic.Bool
		s := newStore(t, hooked{&kvmem.Backend{}, func(c call, send func()) error {
			if broken.Load() && c.method == "Scan" {
				return errFault
			}
			send()
			return nil
		}})
		run(t, s, claimOf("first"), "outcome")
		time.Sleep(2 * day)

		broken.Store(true)
		run(t, s, claimOf("second"), "outcome")
		synctest.Wait()
		broken.Store(false)
		wantWarnings(t, s, errFault.Error(), "more than a day overdue")

		time.Sleep(sweepInterval)
		unfinished(t, s)
		synctest.Wait()
		wantWarnings(t, s)
	})
}

//nolint:paralleltest // it reads what the default logger writes
func TestPanicInASweepIsAFailureThatIsLoggedIfItRepeats(t *testing.T) {
	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)

	synctest.Test(t, func(t *testing.T) {
		var closed atomic.Bool
		s := newStore(t, hooked{&kvmem.Backend{}, func(c call, send func()) error {
			if closed.Load() && c.method == "Get" && strings.HasPrefix(c.key, expiryFolder) {
				panic("closed")
			}
			send()
			return nil
		}})
		run(t, s, claimOf("first"), "outcome")
		closed.Store(true)

		for sweeps := range 2 {
			time.Sleep(sweepInterval)
			unfinished(t, s)
			synctest.Wait()
			if got := strings.Count(logged.String(), "panicked: closed"); got != sweeps {
				t.Errorf("%d failures have logged %q, want %d lines", sweeps+1, logged.String(), sweeps)
			}
		}

		defer func() {
			if got := recover(); got != "closed" {
				t.Errorf("Purge has ended with %v, want the panic of the backend", got)
			}
		}()
		purge(t, s)
	})
}

// careless is a backend that ignores the revision in one kind of request.
type careless struct {
	*kvmem.Backend

	request string
}

func (b careless) Put(ctx context.Context, key string, value []byte, revision string) (string, bool, error) {
	_, current, _ := b.Get(ctx, key)
	switch {
	case b.request == "create" && revision == "",
		b.request == "replace" && revision != "" && current != "",
		b.request == "replace a deleted key" && current == "":
		revision = current
	}
	return b.Backend.Put(ctx, key, value, revision)
}

func (b careless) Delete(ctx context.Context, key, revision string) (bool, error) {
	if b.request == "delete" {
		_, revision, _ = b.Get(ctx, key)
	}
	return b.Backend.Delete(ctx, key, revision)
}

func TestVerifyRefusesABackendThatDoesNotCompare(t *testing.T) {
	t.Parallel()
	for _, request := range []string{"create", "replace", "replace a deleted key", "delete"} {
		_, err := newStore(t, careless{&kvmem.Backend{}, request}).Verify(t.Context(), driver.VerifyParams{})
		if !errors.Is(err, driver.ErrUnfit) {
			t.Errorf("a backend that does not compare to %s: got %v, want ErrUnfit", request, err)
		}
	}
}
