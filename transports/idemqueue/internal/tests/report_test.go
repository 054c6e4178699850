package tests_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/ratelog"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemqueue"
)

// watched is a consumer with its log, and the number of its notices.
type watched struct {
	consumer

	log     testenv.Log
	notices map[idem.NoticeKind]int
}

func watch(t *testing.T, d driver.Driver, g idem.Guarantee, opts ...idem.WrapOption) *watched {
	t.Helper()
	w := &watched{notices: map[idem.NoticeKind]int{}}
	w.end = func() error { return nil }
	op := stores.Operation(t, "orders", d, g, idem.WithLogger(w.log.Logger()),
		idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) { w.notices[n.Kind]++ }}))
	var err error
	w.handle, err = idemqueue.Handler(op, "charge", keyOf, func(context.Context, message) error { w.runs++; return w.end() }, append(opts, byCents)...)
	testenv.Must(t, err)
	return w
}

func (w *watched) wantsReports(t *testing.T, kind idem.NoticeKind, notices, lines int, texts ...string) {
	t.Helper()
	got := w.log.Lines(append(texts, kind.String())...)
	if w.notices[kind] != notices || len(got) != lines {
		t.Errorf("%v: got %d notices and the log %q, want %d notices and %d lines with %q", kind, w.notices[kind], w.log.Lines(), notices, lines, texts)
	}
}

func TestPermanentFailureIsADeadLetterUnderEveryGuarantee(t *testing.T) {
	t.Parallel()
	for _, g := range allstores.Guarantees(testenv.SQLite) {
		w := watch(t, allstores.Open(t, testenv.SQLite), g)
		w.end = func() error { return fmt.Errorf("decoding: %w", idem.Permanent(errBroken)) }
		w.wants(t, message{Header: "order-7"}, idemqueue.DeadLetter, 1)
		w.wantsReports(t, idem.NoticeDeadLetter, 1, 1, "order-7", "handler=charge", "decoding: broken")

		if g != idem.AtMostOnce { // after the repair, somebody returns the message to its queue
			w.end = func() error { return nil }
			w.wants(t, message{Header: "order-7"}, idemqueue.Ack, 2)
		}
	}
}

func TestPermanentMarkDoesNotCountIfARetryMayHelp(t *testing.T) {
	t.Parallel()
	for _, err := range []error{
		idem.Transient(idem.Permanent(errBroken)),
		errors.Join(idem.Permanent(errBroken), idem.Transient(errBroken)),
		idem.Permanent(&idem.Error{Reason: idem.ErrLeaseLost}),
	} {
		c := consume(t, stores.Memory(t), idem.AtLeastOnce)
		c.end = func() error { return err }
		c.wants(t, message{Header: "k"}, idemqueue.Retry, 1)
	}
}

func TestUnknownOutcomeIsReportedAsADeadLetter(t *testing.T) {
	t.Parallel()
	w := watch(t, stores.Memory(t), idem.AtMostOnce)
	w.end = func() error { return context.DeadlineExceeded }
	w.wants(t, message{Header: "order-7"}, idemqueue.DeadLetter, 1)
	w.wants(t, message{Header: "order-7"}, idemqueue.DeadLetter, 1)
	w.wantsReports(t, idem.NoticeDeadLetter, 2, 2, "order-7")
}

func TestRepeatedFailuresAreCountedAndLoggedOncePerPeriod(t *testing.T) {
	t.Parallel()
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.ExactlyOnce} {
		synctest.Test(t, func(t *testing.T) {
			w := watch(t, allstores.Open(t, testenv.SQLite), g)
			w.end = func() error { return errBroken }
			w.wants(t, message{Header: "order-7"}, idemqueue.Retry, 1)
			w.wantsReports(t, idem.NoticeRepeatedFailure, 0, 0)

			w.wants(t, message{Header: "order-7"}, idemqueue.Retry, 2)
			w.wants(t, message{Header: "order-7"}, idemqueue.Retry, 3)
			w.wantsReports(t, idem.NoticeRepeatedFailure, 2, 1, "order-7", "broken")

			time.Sleep(ratelog.Period)
			w.wants(t, message{Header: "order-7"}, idemqueue.Retry, 4)
			w.wantsReports(t, idem.NoticeRepeatedFailure, 3, 2, "order-7", "broken")
		})
	}
}

func TestFloodOfDeadLettersIsCountedAndSummedUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const flood = 1000
		w := watch(t, stores.Memory(t), idem.AtLeastOnce)
		for range flood {
			w.wants(t, message{}, idemqueue.DeadLetter, 0)
		}
		w.wantsReports(t, idem.NoticeDeadLetter, flood, ratelog.Lines)

		time.Sleep(ratelog.Period)
		synctest.Wait()
		w.wantsReports(t, idem.NoticeDeadLetter, flood, 1, "omitted="+strconv.Itoa(flood-ratelog.Lines))
	})
}
