package idemkv

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/kvmem"
)

// charge counts its runs, and returns their number.
func charge(ctx context.Context, op *idem.Operation, key string, runs *int) (int, error) {
	return idem.Execute(ctx, key, func(context.Context) (int, error) {
		*runs++
		return *runs, nil
	}, idem.On(op))
}

func TestCallsTakeAKnownNumberOfRequests(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name      string
		kind      kvmem.Kind
		guarantee idem.Guarantee
		options   []idem.OperationOption
		resumable bool
		want      int
	}{
		{name: "AtLeastOnce", guarantee: idem.AtLeastOnce, want: 4},
		{name: "AtMostOnce", guarantee: idem.AtMostOnce, want: 3}, // its records do not expire
		{name: "AtMostOnce with a retention", guarantee: idem.AtMostOnce, options: []idem.OperationOption{idem.WithRetention(day)}, want: 4},
		{
			name: "with a tombstone", guarantee: idem.AtLeastOnce, want: 4,
			options: []idem.OperationOption{idem.WithRetention(time.Second), idem.WithTombstone(day)},
		},
		{name: "resumable", guarantee: idem.AtLeastOnce, resumable: true, want: 5},
		{name: "without new revisions", kind: kvmem.Kind{Untold: true}, guarantee: idem.AtLeastOnce, want: 5},
		{name: "resumable without new revisions", kind: kvmem.Kind{Untold: true}, guarantee: idem.AtLeastOnce, resumable: true, want: 8},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				backend, requests := counted(&kvmem.Backend{Kind: c.kind})
				op, err := idem.New("payments", newStore(t, backend), c.guarantee, c.options...)
				testenv.Must(t, err)
				var options []idem.WrapOption
				if c.resumable {
					options = append(options, idem.Resumable())
				}
				key := func(id string) (string, error) { return id, nil }
				pay, err := idem.Wrap(op, "pay", key, func(context.Context, string) (int, error) { return 1, nil }, options...)
				testenv.Must(t, err)
				testenv.Must(t, op.Verify(t.Context()))
				requests() // those of Verify

				for i := range 20 {
					for _, want := range []int{c.want, 1} {
						_, err := pay(t.Context(), fmt.Sprint("order-", i))
						testenv.Must(t, err)
						synctest.Wait()
						if got := requests(); got != want {
							t.Fatalf("call %d took %d requests, want %d", i, got, want)
						}
					}
				}
			})
		})
	}
}

func TestSearchesCostTheSameWhateverTheNumberOfRecords(t *testing.T) {
	t.Parallel()
	type cost struct{ firstLook, look, purge int }
	costWith := func(records int) (c cost) {
		synctest.Test(t, func(t *testing.T) {
			backend, requests := counted(&kvmem.Backend{})
			s := withoutSweeps(newStore(t, backend))
			for i := range records {
				run(t, s, resumable(claimOf(fmt.Sprint("order-", i))), "outcome")
			}
			expect(t, s, resumable(claimOf("abandoned")), driver.DecisionClaimed)
			time.Sleep(2 * lease)

			requests()
			unfinished(t, s)
			c.firstLook = requests()
			_, err := s.Unfinished(t.Context(), driver.UnfinishedParams{Scope: "idle", Limit: 50})
			testenv.Must(t, err)
			c.look = requests()
			s.sweeper.scrubCursors = map[string]string{recordFolder: recordFolder, unfinishedFolder: unfinishedFolder}
			purge(t, s)
			c.purge = requests()
		})
		return c
	}

	few, many := costWith(50), costWith(1000)
	if few != many || many.look != 1 {
		t.Errorf("the requests are %+v with 50 records, and %+v with 1,000; want the same, and 1 for a look that finds nothing", few, many)
	}
}

func TestRemovingARecordTakesUpToNineRequests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const records, overhead = 500, 100
		b := &kvmem.Backend{}
		backend, requests := counted(b)
		s := withoutSweeps(newStore(t, backend))
		for i := range records {
			run(t, s, claimOf(fmt.Sprint("order-", i)), "outcome")
		}

		requests()
		for range 2 {
			testenv.Must(t, s.sweep(t.Context()))
			time.Sleep(day)
		}
		if got := requests(); got > 9*records+overhead || len(b.Keys()) > 0 {
			t.Errorf("sweeps took %d requests for %d records, and left %d keys; want up to 9 each, and none", got, records, len(b.Keys()))
		}
	})
}
