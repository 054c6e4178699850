package tests_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/idemotel"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// last returns the span that ended last.
func (r *recorder) last(tb testing.TB) sdktrace.ReadOnlySpan {
	tb.Helper()
	ended := r.spans.Ended()
	if len(ended) == 0 {
		tb.Fatal("no span has ended")
	}
	return ended[len(ended)-1]
}

// wantLink checks that the span that ended last has one link, which leads to the given span.
func (r *recorder) wantLink(tb testing.TB, run sdktrace.ReadOnlySpan) {
	tb.Helper()
	links := r.last(tb).Links()
	if len(links) != 1 || links[0].SpanContext.TraceID() != run.SpanContext().TraceID() ||
		links[0].SpanContext.SpanID() != run.SpanContext().SpanID() {
		tb.Errorf("the links are %v, want one to %v", links, run.SpanContext())
	}
}

func TestReplayIsLinkedToTheRunThatProducedItsOutcome(t *testing.T) {
	t.Parallel()
	for _, g := range guarantees {
		t.Run(g.String(), func(t *testing.T) {
			t.Parallel()
			first, other := newRecorder(t), newRecorder(t) // two processes
			store := allstores.Open(t, testenv.SQLite)
			op := idem.On(first.operation(t, store, g, idem.WithLocalCache(10)))
			testenv.Must(t, idem.Do(t.Context(), "pay-1", nothing, op))
			run := first.last(t)
			if links := run.Links(); len(links) > 0 {
				t.Errorf("the span of the run has the links %v, want none", links)
			}
			testenv.Must(t, idem.Do(t.Context(), "pay-1", nothing, op)) // from the local cache
			first.wantLink(t, run)
			testenv.Must(t, idem.Do(t.Context(), "pay-1", nothing, idem.On(other.operation(t, store, g))))
			other.wantLink(t, run)
		})
	}
}

func TestCallIsLinkedToTheRunInProgress(t *testing.T) {
	t.Parallel()
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce} {
		first, other := newRecorder(t), newRecorder(t)
		store := stores.Memory(t)
		testenv.Must(t, idem.Do(t.Context(), "pay-1", func(context.Context) error {
			err := idem.Do(context.Background(), "pay-1", nothing, idem.On(other.operation(t, store, g)))
			if err == nil {
				t.Error("the function ran again for a duplicate")
			}
			return nil
		}, idem.On(first.operation(t, store, g))))
		other.wantLink(t, first.last(t))
	}
}

func TestReplayOfAResolvedOutcomeIsLinkedToTheRun(t *testing.T) {
	t.Parallel()
	r := newRecorder(t)
	op := r.operation(t, stores.Memory(t), idem.AtMostOnce)
	_ = idem.Do(t.Context(), "pay-1", func(context.Context) error { return context.Canceled }, idem.On(op))
	run := r.last(t)
	testenv.Must(t, op.Resolve(t.Context(), "pay-1", idem.Succeeded(nil)))
	testenv.Must(t, idem.Do(t.Context(), "pay-1", nothing, idem.On(op)))
	r.wantLink(t, run)
}

func TestReplayOfAReconciledOutcomeIsLinkedToTheCallThatFoundIt(t *testing.T) {
	t.Parallel()
	r := newRecorder(t)
	op := r.operation(t, stores.Memory(t), idem.AtMostOnce,
		idem.WithReconcileAfter(0), idem.WithReconcile(func(context.Context, string) (idem.Outcome, error) { return idem.Succeeded(nil), nil }))
	_ = idem.Do(t.Context(), "pay-1", func(context.Context) error { return context.Canceled }, idem.On(op))
	testenv.Must(t, idem.Do(t.Context(), "pay-1", nothing, idem.On(op)))
	asked := r.last(t)
	if links := asked.Links(); len(links) > 0 {
		t.Errorf("the span of the call that found the outcome has the links %v, want none", links)
	}
	testenv.Must(t, idem.Do(t.Context(), "pay-1", nothing, idem.On(op)))
	r.wantLink(t, asked)
}

func TestReplayOfARunWithoutATraceHasNoLink(t *testing.T) {
	t.Parallel()
	r := newRecorder(t)
	store := stores.Memory(t)
	op := stores.Operation(t, "payments", store, idem.AtLeastOnce)
	testenv.Must(t, idem.Do(t.Context(), "pay-1", nothing, idem.On(op)))
	testenv.Must(t, idem.Do(t.Context(), "pay-1", nothing, idem.On(r.operation(t, store, idem.AtLeastOnce))))
	if links := r.last(t).Links(); len(links) > 0 {
		t.Errorf("the span has the links %v, want none", links)
	}
}

func TestSpanContainsTheKeyTheOutcomeAndTheErrors(t *testing.T) {
	t.Parallel()
	r := newRecorder(t)
	op := r.operation(t, &faulty{Driver: stores.Memory(t), completes: driver.ErrLost}, idem.AtLeastOnce)
	declined := errors.New("declined")
	var inside trace.SpanContext
	err := idem.Do(t.Context(), "pay-1", func(ctx context.Context) error {
		inside = trace.SpanContextFromContext(ctx)
		return declined
	}, idem.On(op), allPermanent)
	span := r.last(t)
	if !errors.Is(err, declined) || span.Name() != "idem payments" || !span.SpanContext().Equal(inside) {
		t.Errorf("got %v and the span %q; inside the function, the span was %v", err, span.Name(), inside)
	}
	if status := span.Status(); status.Code != codes.Error || status.Description != "declined" {
		t.Errorf("the status of the span is %v, want an error", status)
	}
	for _, want := range []attribute.KeyValue{
		attribute.String("idem.operation", "payments"), attribute.String("idem.guarantee", "AtLeastOnce"),
		attribute.String("idem.key", "pay-1"), attribute.String("idem.outcome", "ran"),
		attribute.String("error.type", "*errors.errorString"), attribute.Int("idem.attempt", 1),
	} {
		if !slices.Contains(span.Attributes(), want) {
			t.Errorf("the attribute %v is missing in %v", want, span.Attributes())
		}
	}
	if events := span.Events(); len(events) != 1 || events[0].Name != "outcome not recorded" {
		t.Errorf("the span has the events %v", events)
	}
}

func TestOwnerContainsTheProcessEvenWithoutATrace(t *testing.T) {
	t.Parallel()
	if owner := idemotel.Owner(t.Context()); owner == "" || len(owner) > driver.MaxOwner {
		t.Errorf("the owner is %q, want the process in at most %d bytes", owner, driver.MaxOwner)
	}
}
