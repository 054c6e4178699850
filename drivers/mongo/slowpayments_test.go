package idemmongo_test

import (
	"sync/atomic"
	"testing"
	"time"

	idemmongo "github.com/idem-go/idem/drivers/mongo"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/bubblestore/relay"
	"github.com/idem-go/idem/internal/testenv/suites/slowpayments"
)

func inBubble(t *testing.T, check func(*testing.T, *relay.Store)) {
	t.Helper()
	store, err := idemmongo.Open(t.Context(), newDatabase(t, connect(t, at(t, testenv.Mongo))))
	testenv.Must(t, err)
	var ahead atomic.Int64
	store.SetAhead(func() time.Duration { return time.Duration(ahead.Load()) })
	relay.Run(t, store, func(to time.Time) { ahead.Store(max(ahead.Load(), int64(time.Until(to)))) }, check)
}

func TestWeekOfDebitsNeedsNoOperator(t *testing.T) {
	t.Parallel()
	inBubble(t, slowpayments.UsualWeek().Check)
}

func TestForgetErasesADeclinedStep(t *testing.T) {
	t.Parallel()
	inBubble(t, slowpayments.CheckForget)
}

func TestDeadLetterKeepsItsNestedResult(t *testing.T) {
	t.Parallel()
	inBubble(t, slowpayments.CheckDeadLetter)
}
