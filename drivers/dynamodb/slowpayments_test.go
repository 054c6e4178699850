package idemdynamodb_test

import (
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/bubblestore/relay"
	"github.com/idem-go/idem/internal/testenv/suites/slowpayments"
)

func inBubble(t *testing.T, check func(*testing.T, *relay.Store)) {
	t.Helper()
	tab := newTable(t)
	relay.Run(t, tab.open(t), func(to time.Time) { tab.advance(max(to.Sub(tab.now()), 0)) }, check)
}

func TestWeekOfDebitsNeedsNoOperator(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "the emulator is slow")
	inBubble(t, slowpayments.Week{Debits: 20, Tick: 8 * time.Hour}.Check)
}

func TestForgetErasesADeclinedStep(t *testing.T) {
	t.Parallel()
	inBubble(t, slowpayments.CheckForget)
}

func TestDeadLetterKeepsItsNestedResult(t *testing.T) {
	t.Parallel()
	inBubble(t, slowpayments.CheckDeadLetter)
}
