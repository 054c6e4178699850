package batch_test

import (
	"testing"
	"time"

	"github.com/idem-go/idem/internal/driverkit/batch"
)

func TestNilProbeChangesNothing(t *testing.T) {
	t.Parallel()
	probe := batch.ProbeIn(t.Context())
	probe.Answered(2)
	usual := batch.Limits{Lanes: 2, Few: 32}
	if got := probe.Force(usual); got != usual || probe.AcceptsAnyLease() {
		t.Errorf("got %+v and any lease: %t, want %+v and false", got, probe.AcceptsAnyLease(), usual)
	}
}

func TestProbeForcesOnlyWhatItWasAskedTo(t *testing.T) {
	t.Parallel()
	for probe, want := range map[*batch.Probe]batch.Limits{
		{AnyLease: true}: {Lanes: 2, Linger: time.Millisecond},
		{OnlyFull: true}: {},
	} {
		if got := probe.Force(batch.Limits{Lanes: 2, Few: 32}); got != want || probe.AcceptsAnyLease() != probe.AnyLease {
			t.Errorf("with OnlyFull=%t: got %+v and any lease: %t, want %+v", probe.OnlyFull, got, probe.AcceptsAnyLease(), want)
		}
	}
}

func TestProbeCountsSharedBatchesSeparately(t *testing.T) {
	t.Parallel()
	var probe batch.Probe
	probe.Record([]batch.Kind{batch.Claim})
	probe.Record([]batch.Kind{batch.Claim, batch.Renewal})
	if served, together, shared := probe.Served(batch.Claim), probe.ServedTogether(batch.Claim), probe.Shared(); served != 2 || together != 1 || shared != 1 {
		t.Errorf("got %d claims, %d of them in %d shared batches, want 2, 1, and 1", served, together, shared)
	}
}
