// Package backlog measures what a store reads to send the calls of idem.Later that wait after an
// outage.
package backlog

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/protocol/resume"
	"github.com/idem-go/idem/internal/testenv"
)

// Functions is how many functions share the calls.
const Functions = 10

// Store is an empty store whose server counts what it reads.
type Store struct {
	Driver driver.Driver
	// Copy adds n copies of each waiting call under other IDs. They are due, but after the calls
	// that exist.
	Copy func(n int)
	// Reads returns how many rows or keys the server reads during f.
	Reads func(f func()) int
}

// WantConstantCost sends as many calls from a small backlog as from a large one. Each has failed
// once. The large backlog may take twice as many reads for each call, and neither may take more
// than most.
func WantConstantCost(t *testing.T, most float64, open func() Store) {
	t.Helper()
	calls, factor := testenv.Size(100, 1000), testenv.Size(50, 100)
	small := readsPerCall(t, open(), calls, 0)
	large := readsPerCall(t, open(), calls, factor-1)
	t.Logf("reads for each call: %.1f of %d waiting, %.1f of %d", small, calls, large, calls*factor)
	if small == 0 || large > 2*small || max(small, large) > most {
		t.Errorf("want at most %.0f reads, and at most twice as many for the larger backlog", most)
	}
}

func readsPerCall(t *testing.T, s Store, calls, copies int) float64 {
	t.Helper()
	var up atomic.Bool
	var sent atomic.Int64
	store := &firstPages{Driver: s.Driver}
	store.Resumer, _ = driver.As[driver.Resumer](s.Driver)
	store.left.Store(int64(calls))
	// A SQL pool has one connection here, so by default, the jobs would run one at a time and share no batch.
	op, err := idem.New("events", store, idem.AtLeastOnce, idem.WithLogger(slog.New(slog.DiscardHandler)), idem.WithConcurrentJobs(8))
	testenv.Must(t, err)
	for f := range Functions {
		publish, err := idem.Later(op, fmt.Sprint("publish ", f), idem.KeyOf(strings.Clone), func(context.Context, string) error {
			if !up.Load() {
				return errors.New("the broker is down")
			}
			sent.Add(1)
			return nil
		})
		testenv.Must(t, err)
		for i := range calls / Functions {
			testenv.Must(t, publish(t.Context(), fmt.Sprintf("%06d", i)))
		}
		testenv.Must(t, op.Drain(t.Context()))
	}
	s.Copy(copies)

	up.Store(true)
	reads := s.Reads(func() { testenv.Must(t, op.Resume(resume.OneRound(t.Context()))) })
	if sent.Load() < int64(calls) {
		t.Fatalf("%d calls were sent, want %d", sent.Load(), calls)
	}
	return float64(reads) / float64(sent.Load())
}

// firstPages finds no keys after it has asked each function once, and has found enough keys.
type firstPages struct {
	driver.Driver
	driver.Resumer

	left, searches atomic.Int64
}

func (s *firstPages) Unwrap() driver.Driver { return s.Driver }

func (s *firstPages) Unfinished(ctx context.Context, p driver.UnfinishedParams) (res driver.UnfinishedResult, err error) {
	if s.searches.Add(1) <= Functions || s.left.Load() > 0 {
		res, err = s.Resumer.Unfinished(ctx, p)
		s.left.Add(-int64(len(res.Keys)))
	}
	return res, err
}
