package tests_test

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

const week = 7 * 24 * time.Hour

func TestStepSurvivesWeeksBeforeAndAfterNotRun(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := memoryOperation(t, idem.AtMostOnce)
		c := new(checkout)
		pay := c.halfDone(t, op)

		time.Sleep(week)
		testenv.Must(t, op.Resolve(t.Context(), firstCart.ID, idem.NotRun(), inCheckout))
		time.Sleep(week)
		_, err := pay(t.Context(), firstCart)
		testenv.Must(t, err)
		c.wantOneCharge(t)
	})
}

// basicDriver hides the optional interfaces of a driver, so that it keeps no steps.
type basicDriver struct{ driver.Driver }

func TestStepThatMayHaveExpiredIsNotRun(t *testing.T) {
	t.Parallel()
	for _, upgraded := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			store := stores.Memory(t)
			c := new(checkout)
			pay := c.halfDone(t, operationOn(t, basicDriver{store}, idem.AtLeastOnce, idem.WithRetention(2*week)))
			op := operationOn(t, store, idem.AtLeastOnce)
			if upgraded {
				pay, _ = idem.Wrap(op, "checkout", cartID, c.run, idem.WithoutFingerprint())
			}

			time.Sleep(week)
			_, err := pay(t.Context(), firstCart)
			wantError(t, err, idem.ErrOutcomeUnknown)
			c.wantOneCharge(t)
			cartRecord(t, op, driver.StateUncertain)
		})
	}
}

func TestFullMemoryKeepsAHalfDoneKeyAndItsSteps(t *testing.T) {
	t.Parallel()
	op := operationOn(t, stores.Memory(t, idemmemory.WithMaxRecords(3)), idem.AtLeastOnce, idem.WithRetention(week))
	c := new(checkout)
	pay := c.halfDone(t, op)
	for i := range 10 {
		testenv.Must(t, idem.Do(t.Context(), strconv.Itoa(i), func(context.Context) error { return nil }, idem.On(op)))
	}

	_, err := pay(t.Context(), firstCart)
	testenv.Must(t, err)
	c.wantOneCharge(t)
}

func TestStepThatIsNotStoredIsReported(t *testing.T) {
	t.Parallel()
	var notices []idem.Notice
	observer := idem.Observer{Notice: func(_ context.Context, n idem.Notice) { notices = append(notices, n) }}
	op := memoryOperation(t, idem.AtLeastOnce, idem.WithMaxResultSize(100), idem.WithObserver(observer))
	testenv.Must(t, idem.Do(t.Context(), "order-7", func(ctx context.Context) error {
		_, err := idem.Step(ctx, "invoice", func(context.Context) ([]byte, error) { return make([]byte, 1000), nil })
		return err
	}, idem.On(op)))

	if len(notices) != 1 || notices[0].Kind != idem.NoticeNotRecorded || !strings.Contains(notices[0].Err.Error(), `"invoice"`) {
		t.Errorf("got the notices %+v, want one that names the step", notices)
	}
}
