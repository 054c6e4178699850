package idem_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	api "github.com/idem-go/idem/internal/api"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

func TestErrorTextIsOneLine(t *testing.T) {
	t.Parallel()
	for want, e := range map[string]*idem.Error{
		`idem: payments "pay-42": another call is running this key; retry in 12s`: {
			Reason: idem.ErrInProgress, Operation: "payments", Key: "pay-42", RetryAfter: 11500 * time.Millisecond,
		},
		`idem: payments "pay-42": the call was not completed: EOF`: {
			Reason: idem.ErrStore, Operation: "payments", Key: "pay-42", Err: io.EOF,
		},
		`idem: k: the outcome is unknown (owner: pod-1): another call is running this key; retry in 1s`: {
			Reason: idem.ErrOutcomeUnknown, Operation: "k", Owner: "pod-1", Detail: "another call is running this key", RetryAfter: time.Second,
		},
		`idem: the function already ran: ` + api.ErrOnlyCommitted.Error():   {Reason: idem.ErrResultOmitted, Err: api.ErrOnlyCommitted},
		`idem: the call was not completed: ` + api.ErrOnlyCommitted.Error(): {Reason: idem.ErrStore, Err: api.ErrOnlyCommitted},
		`idem: say so`:                       {Reason: idem.ErrConfig, Detail: "say so"},
		`idem: payments: EOF`:                {Reason: idem.ErrConfig, Operation: "payments", Err: io.EOF},
		`idem: invalid use or configuration`: {Reason: idem.ErrConfig},
		`idem: the function already ran, but its outcome expired`:     {Reason: idem.ErrKeyExpired},
		`idem: the function succeeded, but its result was not stored`: {Reason: idem.ErrResultOmitted},
		`idem: payments: invalid use or configuration`:                {Reason: idem.ErrConfig, Operation: "payments", Err: errors.New("")},
		`idem: "a\nb\x00": invalid key`:                               {Reason: idem.ErrInvalidKey, Key: "a\nb\x00"},
		`idem: "` + strings.Repeat("k", 64) + `"…: the lease was lost; retry in 1ms`: {
			Reason: idem.ErrLeaseLost, Key: strings.Repeat("k", 10_000), RetryAfter: time.Microsecond,
		},
	} {
		if e.Error() != want {
			t.Errorf("got  %s\nwant %s", e, want)
		}
	}
}

func TestConfigurationErrorWrapsItsCause(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce)
	_, err := idem.Execute(t.Context(), "pay-42", func(context.Context) (chan int, error) { return make(chan int), nil }, idem.On(op))
	if wantError(t, err, idem.ErrConfig); !errors.Is(err, codec.ErrUnsupportedType) {
		t.Error(err)
	}
	_, err = idem.Wrap(op, "pay", func(int) (string, error) { return "k", nil }, func(context.Context, int) (chan int, error) { return make(chan int), nil })
	if wantError(t, err, idem.ErrConfig); !errors.Is(err, codec.ErrUnsupportedType) || strings.Count(err.Error(), "chan int") != 1 {
		t.Error(err)
	}
}

func TestConcurrentCallsGetTheSameStoreError(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, texts := spy.New(t), make(chan string, 2)
		op := operationOn(t, store, idem.AtLeastOnce)
		slow := func(context.Context, func() error) error { time.Sleep(time.Second / 2); return driver.ErrBusy }
		store.ClaimHooks = []spy.Hook{slow}
		for range 2 {
			go func() {
				err := idem.Do(t.Context(), "pay-42", func(context.Context) error { return nil }, idem.On(op))
				texts <- fmt.Sprint(err)
			}()
		}
		first, other := <-texts, <-texts
		if first != other || strings.Count(other, "idem: payments") != 1 || !strings.Contains(other, "not completed") {
			t.Errorf("%s\n%s", first, other)
		}
	})
}

func TestErrorWrapsItsReasonAndItsCause(t *testing.T) {
	t.Parallel()
	var err error = &idem.Error{Reason: idem.ErrStore, Err: io.EOF}
	if !errors.Is(err, idem.ErrStore) || !errors.Is(err, io.EOF) || errors.Is(err, idem.ErrInProgress) {
		t.Fatal(err)
	}
	if wrapped := (&idem.Error{Reason: idem.ErrStore}).Unwrap(); len(wrapped) != 1 {
		t.Errorf("an error without a cause wraps %v, want only its reason", wrapped)
	}
}

type unsealable struct{ codec.Transform }

func (unsealable) Name() string                        { return "unsealable" }
func (unsealable) Seal(_, _, _ []byte) ([]byte, error) { return nil, io.ErrClosedPipe }

func TestFailureThatCannotBeEncodedIsNotReportedAsASuccess(t *testing.T) {
	t.Parallel()
	var notice error
	observer := idem.Observer{Notice: func(_ context.Context, n idem.Notice) { notice = n.Err }}
	op := memoryOperation(t, idem.AtLeastOnce, idem.WithTransforms(unsealable{}), idem.WithObserver(observer))

	_ = idem.Do(t.Context(), "pay-42", func(context.Context) error { return idem.Permanent(io.EOF) }, idem.On(op))
	if !errors.Is(notice, io.ErrClosedPipe) || !strings.Contains(notice.Error(), "the failure is stored without it") {
		t.Errorf("got the notice %q, want one about a stored failure", notice)
	}
}
