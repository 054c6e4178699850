package idemmongo_test

import (
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/weekend"
)

func TestDeadLetterOutlastsAWeekendWithoutStoppingADailyJob(t *testing.T) {
	t.Parallel()
	for _, inTransaction := range []bool{false, true} {
		t.Run("in a transaction: "+strconv.FormatBool(inTransaction), func(t *testing.T) {
			t.Parallel()
			a := newApp(t, at(t, testenv.Mongo))
			var passed atomic.Int64
			a.store.SetAhead(func() time.Duration { return time.Duration(passed.Load()) - weekend.Length })
			advance := func(d time.Duration) { passed.Add(int64(d)) }
			weekend.Store{Driver: a.store, Advance: advance, InTransaction: inTransaction, KeepsRollback: inTransaction}.Check(t)
		})
	}
}
