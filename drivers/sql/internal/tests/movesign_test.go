package tests_test

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/moving"
	"github.com/idem-go/idem/internal/testenv"
)

// Otherwise, each of them would wait a second for a connection, and none would ever see a move.
func TestSignIsReadEvenIfEveryCallHoldsTheOnlyConnection(t *testing.T) {
	t.Parallel()
	s := servers["postgres"]
	b, now := s.openWithOneConn(t, s.open(t)), time.Now()
	testenv.Must(t, b.Import(t.Context(), driver.ImportParams{Entries: []driver.Entry{{
		Key: moving.SignKey("pay"), State: driver.StateCompleted, Guarantee: driver.AtMostOnce, OnLapse: driver.Uncertain, Fence: 1, Generation: 1,
		Attempt: 1, Format: 1, Payload: []byte(`{"place":"away"}`), ClaimedAt: now, End: now, Retention: driver.RetainForever,
	}}}))
	op, err := idem.New("pay", b.Store, idem.ExactlyOnce)
	testenv.Must(t, err)

	for i := 0; i < 20 && err == nil; i++ {
		tx := b.db.MustBegin()
		err = idem.Do(b.Join(t.Context(), tx), strconv.Itoa(i), func(context.Context) error { return nil }, idem.On(op))
		testenv.Must(t, tx.Rollback())
	}
	if !errors.Is(err, driver.ErrUnfit) {
		t.Errorf("got %v, want a refusal because of the move", err)
	}
	testenv.Must(t, op.Drain(t.Context()))
}
