package tests_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

type transferEvent struct{ ID, Status string }

var transferEventID = idem.KeyOf(func(e transferEvent) string { return e.ID })

// eventLog is a job handler that remembers what it sent.
type eventLog struct {
	mu   sync.Mutex
	sent []string
}

func (l *eventLog) send(_ context.Context, e transferEvent) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent = append(l.sent, e.ID+" "+e.Status)
	return nil
}

func (l *eventLog) want(t *testing.T, op *idem.Operation, events ...string) {
	t.Helper()
	testenv.Must(t, op.Drain(t.Context()))
	if got := slices.Sorted(slices.Values(l.sent)); !slices.Equal(got, events) {
		t.Errorf("got the events %q, want %q", got, events)
	}
}

func TestJobHandlerMustChooseWhatHappensToADifferentJobUnderAUsedKey(t *testing.T) {
	t.Parallel()
	op, log := stores.Operation(t, "events", stores.Memory(t), idem.AtLeastOnce), new(eventLog)
	for _, err := range []error{
		testenv.ErrorOf(idem.Later(op, "announce", transferEventID, log.send)),
		testenv.ErrorOf(idem.LaterBatch(op, "announce", transferEventID, log.send)),
	} {
		if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), "WithInputFingerprint") {
			t.Errorf("got %v, want ErrConfig that names the option", err)
		}
	}

	announce, err := idem.Later(op, "announce", transferEventID, log.send, idem.WithInputFingerprint())
	testenv.Must(t, err)
	testenv.Must(t, announce(t.Context(), transferEvent{"7", "created"}))
	testenv.Must(t, announce(t.Context(), transferEvent{"7", "created"}))
	if err := announce(t.Context(), transferEvent{"7", "settled"}); !errors.Is(err, idem.ErrMismatch) {
		t.Errorf("a second event: got %v, want ErrMismatch", err)
	}
	log.want(t, op, "7 created")
}

func TestJobStoredWithoutAFingerprintIsStillADuplicateOnceItsHandlerHasOne(t *testing.T) {
	t.Parallel()
	store, log := stores.Memory(t), new(eventLog)
	for _, choice := range []idem.WrapOption{idem.WithoutFingerprint(), idem.WithInputFingerprint()} {
		op := stores.Operation(t, "events", store, idem.AtLeastOnce)
		announce, err := idem.Later(op, "announce", transferEventID, log.send, choice)
		testenv.Must(t, err)
		testenv.Must(t, announce(t.Context(), transferEvent{"7", "created"}))
		log.want(t, op, "7 created")
	}
}

func TestBatchOfJobsSaysWhichInputItRejected(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.Databases, func(t *testing.T, name testenv.Name) {
		t.Helper()
		store, log := allstores.Open(t, name), new(eventLog)
		op, orders := stores.Operation(t, "events", store, idem.AtLeastOnce), operationOn(t, store, idem.ExactlyOnce)
		announce, err := idem.LaterBatch(op, "announce", transferEventID, log.send, idem.WithInputFingerprint())
		testenv.Must(t, err)
		testenv.Must(t, announce(t.Context(), []transferEvent{{"1", "created"}}))

		for want, rejected := range map[error][]transferEvent{
			idem.ErrInvalidKey: {{"", "created"}},
			idem.ErrConfig:     {{"2", strings.Repeat("x", idem.MaxResumableInput)}, {"2", "\xff"}},
			idem.ErrMismatch:   {{"1", "settled"}, {"8", "settled"}},
		} {
			for _, event := range rejected {
				batch := []transferEvent{{"9", "created"}, {"8", "created"}, event, {"3", "created"}}
				err := idem.Do(t.Context(), "import", func(ctx context.Context) error { return announce(ctx, batch) }, idem.On(orders))
				if !errors.Is(err, want) || !strings.Contains(err.Error(), "index 2 of the batch") {
					t.Errorf("got %.300v, want %v for index 2", err, want)
				}
			}
		}
		log.want(t, op, "1 created")

		// Without a transaction, one changed input must not hold up the others for as long as its key is kept.
		err = announce(t.Context(), []transferEvent{{"3", "created"}, {"1", "settled"}, {"0", "created"}})
		if !errors.Is(err, idem.ErrMismatch) || !strings.Contains(err.Error(), "index 1 of the batch") {
			t.Errorf("got %v, want ErrMismatch for index 1", err)
		}
		log.want(t, op, "0 created", "1 created", "3 created")
	})
}
