package tests_test

import (
	"log/slog"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/storeclock"
	"github.com/idem-go/idem/internal/testenv/suites/weekend"
)

func TestDeadLetterIsReplacedOnlyIfTheTransactionCommits(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		var clocks storeclock.Clocks
		var log testenv.Log
		b := s.withClock(t, &clocks).open(t)
		traits.Of(b.Store).Log.Adopt(log.Logger())
		weekend.Store{Driver: b.Store, Advance: func(d time.Duration) { clocks.Advance(t, d) }, InTransaction: true, KeepsRollback: true}.Check(t)

		if got := log.Lines(slog.LevelWarn.String(), "snapshot"); len(got) > 0 {
			t.Errorf("got %q, want the application's snapshot left alone", got)
		}
	})
}
