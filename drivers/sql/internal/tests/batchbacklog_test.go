package tests_test

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/driverkit/batch"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/testenv"
)

// rerunStep fails a step, runs it again, and forgets it, as a backlog does with a call's last error. It
// returns the step's record before and after that, without their times.
func (b *testStore) rerunStep() (records []driver.Record) {
	b.t.Helper()
	ctx, first, again := b.t.Context(), claimOf("step"), claimOf("step")
	first.Key.Scope = identity.JoinScope(identity.JoinParts("payments"), "")
	first.Step = &driver.StepOf{Key: claimOf("order").Key, Generation: 1, Name: "charge"}
	again.Key, again.Step, again.Owner = first.Key, first.Step, "a note"
	inspect := func() (fence int64) {
		res, err := b.Inspect(ctx, driver.InspectParams{Key: first.Key})
		testenv.Must(b.t, err)
		r := res.Record
		records = append(records, driver.Record{State: r.State, Attempt: r.Attempt, Owner: r.Owner, Outcome: r.Outcome})
		return r.Fence
	}

	b.claimNew(first)
	testenv.Must(b.t, testenv.ErrorOf(b.Release(ctx, releaseOf(first))))
	testenv.Must(b.t, testenv.ErrorOf(b.Claim(ctx, again)))
	inspect()
	b.completeWithID(again)
	forget := driver.ResolveParams{Key: first.Key, Fence: inspect(), Action: driver.ResolveForget, Format: 1}
	testenv.Must(b.t, testenv.ErrorOf(b.Resolve(ctx, forget)))
	inspect()

	anew := claimOf("step")
	anew.Key = first.Key
	b.claimNew(anew)
	if fence := inspect(); fence <= forget.Fence {
		b.t.Errorf("got the fence %d after %d was forgotten", fence, forget.Fence)
	}
	return records
}

func TestBacklogSharesTheTakeoversOfItsStepsAndTheDeletionOfItsLastErrors(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		batched, probe := s.open(t), new(batch.Probe)
		var err error
		batched.Store, err = idemsql.New(probe.Into(t.Context()), batched.db, batched.opts...)
		testenv.Must(t, err)
		if got, want := batched.rerunStep(), s.open(t).rerunStep(); !reflect.DeepEqual(got, want) {
			t.Errorf("got  %+v\nwant %+v", got, want)
		}
		if takeovers, rewrites := probe.Served(batch.Takeover), probe.Served(batch.Rewrite); takeovers != 1 || rewrites != 1 {
			t.Errorf("batches served %d takeovers and %d deletions, want 1 of each", takeovers, rewrites)
		}
	})
}

// beginSteps gives each call of a full batch some steps, which are running or finished.
func (b *testStore) beginSteps(count func(call int) int) (calls []driver.BegunStepsParams) {
	for call := range batch.Size {
		p := driver.BegunStepsParams{Scope: claimOf("").Key.Scope, IDPrefix: fmt.Sprintf("%02d\x00\xff'\\{,}", call)}
		for i := range count(call) {
			step := claimOf(p.IDPrefix + strconv.Itoa(i))
			step.Owner = step.Key.ID[:2]
			if b.claimNew(step); i%2 == 1 {
				b.completeWithID(step)
			}
		}
		calls = append(calls, p)
	}
	return calls
}

// readBegunSteps reads all calls' steps at once, and leaves out the durations that shrink as time passes.
func (b *testStore) readBegunSteps(calls []driver.BegunStepsParams) [][]driver.Record {
	all := make([][]driver.Record, len(calls))
	var readers sync.WaitGroup
	for i, p := range calls {
		readers.Go(func() {
			res, err := b.BegunSteps(b.t.Context(), p)
			if err != nil {
				b.t.Error(err)
			}
			for _, step := range res.Steps {
				step.LeaseLeft, step.LifeLeft = 0, 0
				all[i] = append(all[i], step)
			}
			slices.SortFunc(all[i], func(a, b driver.Record) int { return strings.Compare(a.Key.ID, b.Key.ID) })
		})
	}
	readers.Wait()
	return all
}

func TestBatchHidesNoBegunStepOfALongCallOrInABrokenReply(t *testing.T) {
	t.Parallel()
	for name, s := range servers {
		if s.backend == testenv.Postgres {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				s.checkBatchHidesNoBegunStep(t)
			})
		}
	}
}

func (s server) checkBatchHidesNoBegunStep(t *testing.T) {
	t.Helper()
	owner := s.open(t)
	calls := owner.beginSteps(func(call int) int { return cmp.Or(map[int]int{7: 31, 8: 32, 9: 40}[call], call%4) })
	var want [][]driver.Record
	for _, p := range calls {
		want = append(want, owner.readBegunSteps([]driver.BegunStepsParams{p})...)
	}

	b, proxy := s.through(t, owner)
	b.onlyFullBatches()
	if got := b.readBegunSteps(calls); !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
	proxy.Handle(func(m faults.Message) faults.Fault {
		if m.Direction == faults.ToClient && m.N == 1 {
			return faults.CutWithin
		}
		return faults.Pass
	})
	if got := b.readBegunSteps(calls); !reflect.DeepEqual(got, want) {
		t.Errorf("after a broken reply, got %+v\nwant %+v", got, want)
	}
}

func TestCallsShareARoundTripToReadTheirBegunStepsOnPostgres(t *testing.T) {
	t.Parallel()
	s := servers["postgres"]
	owner := s.open(t)
	calls := owner.beginSteps(func(int) int { return 2 })
	b, proxy := s.through(t, owner)
	b.onlyFullBatches()
	before := proxy.RoundTrips()
	b.readBegunSteps(calls)
	if got := proxy.RoundTrips() - before; got > 2 {
		t.Errorf("got %d round trips, want one to read and at most one to prepare", got)
	}
}
