package wait_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/internal/base/wait"
)

func TestPausesDoubleUpToTheLongest(t *testing.T) {
	t.Parallel()

	b := wait.Backoff{First: time.Second, Longest: 5 * time.Second}
	for failures, want := range map[int]time.Duration{
		-1: time.Second, 0: time.Second, 1: time.Second, 2: 2 * time.Second, 3: 4 * time.Second,
		4: 5 * time.Second, 64: 5 * time.Second, math.MaxInt: 5 * time.Second,
	} {
		if got := b.After(failures); got != want {
			t.Errorf("after %d failures: got %v, want %v", failures, got, want)
		}
		if got := b.Jittered(failures); got < want/2 || got > want*3/2 {
			t.Errorf("after %d failures, with jitter: got %v, want %v to %v", failures, got, want/2, want*3/2)
		}
	}
}

func TestSleepEndsWithItsContext(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		began := time.Now()
		first, second := wait.Sleep(ctx, time.Second), wait.Sleep(ctx, time.Hour)
		if took := time.Since(began); !first || second || took != time.Minute {
			t.Errorf("got %v and %v after %v, want true and false after a minute", first, second, took)
		}
	})
}

func TestRequestThatIgnoresItsContextIsAbandoned(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		never := make(chan int)
		defer close(never)

		began := time.Now()
		_, err := wait.Request(ctx, func() (int, error) { return <-never, nil })
		if took, want := time.Since(began), 1025*time.Millisecond; !errors.Is(err, context.DeadlineExceeded) || took != want {
			t.Errorf("got %v after %v, want the error of the context after %v", err, took, want)
		}
	})
}

func panicInHook() (int, error) { panic("the context has no tenant") }

//go:noinline
func chargeCard(number int, hook func() (int, error)) (int, error) {
	fee, err := hook()
	return number + fee, err
}

func TestPanicOfARequestIsAnErrorWithItsStackButNoArguments(t *testing.T) {
	t.Parallel()

	_, err := wait.Request(t.Context(), func() (int, error) { return chargeCard(0x42424242, panicInHook) })
	got := fmt.Sprint(err)
	if !strings.Contains(got, "panicked: the context has no tenant") || !strings.Contains(got, "chargeCard") || strings.Contains(got, "42424242") {
		t.Errorf("got %q, want the hook's text, and a stack without arguments", got)
	}
}

func TestPanicOfAnAbandonedRequestDoesNotEndTheProcess(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		abandoned := make(chan struct{})
		defer close(abandoned)

		_, err := wait.Request(ctx, func() (int, error) {
			<-abandoned
			return panicInHook()
		})
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want the error of the context", err)
		}
	})
}
