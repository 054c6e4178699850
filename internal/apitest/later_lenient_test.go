package apitest_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// NewOperation stores a call's undeclared failure, but doing so for a job would lose the job.
func TestUndeclaredFailureDoesNotEndAJobEvenUnderNewOperation(t *testing.T) {
	t.Parallel()
	events := stores.LenientOperation(t, "events", stores.Memory(t), idem.AtLeastOnce)
	publish, err := idem.Later(events, "publish", idem.KeyOf(strings.Clone), func(context.Context, string) error {
		return errors.New("the broker is down")
	})
	testenv.Must(t, err)
	testenv.Must(t, publish(t.Context(), "order-7"))
	testenv.Must(t, events.Drain(t.Context()))

	record, found, err := events.Inspect(t.Context(), "order-7", idem.WithScope("publish"))
	if err != nil || !found || record.Attempt != 1 || record.Recorded {
		t.Errorf("got %+v, %v, want a record without an outcome after one run", record, err)
	}
}

func TestDeadLetterKeepsItsInputUnderNewOperationOnlyWithTheOption(t *testing.T) {
	t.Parallel()
	const input = "the text of the event"
	for want, opts := range map[bool][]idem.OperationOption{false: nil, true: {idem.WithDeadLetterInput()}} {
		place := allstores.NewPlace(t, testenv.SQLite)
		events := stores.LenientOperation(t, "events", place.Open(t).Driver, idem.AtLeastOnce, opts...)
		publish, err := idem.Later(events, "publish", idem.KeyOf(func(string) string { return "k" }), func(context.Context, string) error {
			return idem.Permanent(errors.New("the topic doesn't exist"))
		})
		testenv.Must(t, err)
		testenv.Must(t, publish(t.Context(), input))
		testenv.Must(t, events.Drain(t.Context()))

		if kept := place.Contains(t, []byte(input)); kept != want {
			t.Errorf("WithDeadLetterInput is %v, but the input is kept: %v", want, kept)
		}
	}
}
