package idemdynamodb_test

import (
	"strconv"
	"testing"

	"github.com/idem-go/idem/internal/testenv/suites/weekend"
)

func TestDeadLetterOutlastsAWeekendWithoutStoppingADailyJob(t *testing.T) {
	t.Parallel()
	for _, inTransaction := range []bool{false, true} {
		t.Run("in a transaction: "+strconv.FormatBool(inTransaction), func(t *testing.T) {
			t.Parallel()
			tab := newTable(t)
			tab.advance(-weekend.Length)
			weekend.Store{Driver: tab.open(t), Advance: tab.advance, InTransaction: inTransaction}.Check(t)
		})
	}
}
