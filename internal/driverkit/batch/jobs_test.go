package batch_test

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/batch"
)

// jobStore records the keys of each insert, and returns the first byte of each job's key as its fence.
type jobStore struct {
	driver.Driver

	inserts []string
}

func (s *jobStore) insert(_ context.Context, jobs []driver.ClaimParams) (results []driver.ClaimResult, _ error) {
	var keys []string
	for _, job := range jobs {
		keys = append(keys, job.Key.ID)
		results = append(results, driver.ClaimResult{Fence: int64(job.Key.ID[0])})
	}
	s.inserts = append(s.inserts, strings.Join(keys, ""))
	return results, nil
}

func TestEachStoreInsertsItsOwnDeferredJobsTogether(t *testing.T) {
	t.Parallel()
	var jobs batch.Jobs
	first, second := new(jobStore), new(jobStore)
	for i, store := range []*jobStore{first, second, first} {
		jobs.Current = 10 + i
		jobs.Defer(store, &driver.ClaimParams{Key: driver.Key{ID: "abc"[i : i+1]}}, store.insert)
	}

	results, err := jobs.Flush(t.Context())
	fences := map[int]int64{}
	for number, res := range results {
		fences[number] = res.Fence
	}
	if want := map[int]int64{10: 'a', 11: 'b', 12: 'c'}; err != nil || !maps.Equal(fences, want) {
		t.Errorf("got %v and %v, want %v", fences, err, want)
	}
	if !slices.Equal(first.inserts, []string{"ac"}) || !slices.Equal(second.inserts, []string{"b"}) {
		t.Errorf("got the inserts %q and %q, want ac and b", first.inserts, second.inserts)
	}
}
