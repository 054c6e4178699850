package tests_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestOverviewSaysWhetherAllRecordsWereRead(t *testing.T) {
	t.Parallel()
	d, s := memory(t)
	op := stores.Operation(t, "payments", d, idem.AtMostOnce)
	for i := range 1000 {
		run(t, op, fmt.Sprint("pay-", i), nil)
	}
	run(t, op, "unknown", context.DeadlineExceeded)
	claim(t, d, "running", driver.ClaimParams{Lease: time.Hour, OnLapse: driver.TakeOver, Guarantee: driver.AtLeastOnce})
	o, err := s.Overview(t.Context(), admin.ScanAll)
	testenv.Must(t, err)
	if !slices.Equal(keysOf(o.Urgent), []string{"unknown"}) || !slices.Equal(keysOf(o.Running), []string{"running"}) || o.Scanned != 1002 || o.Partial {
		t.Errorf("%+v", o)
	}
	if o, err = s.Overview(t.Context(), 500); err != nil || o.Scanned != 500 || !o.Partial {
		t.Errorf("%+v, %v", o, err)
	}
}

// stepReadCounter counts the requests for a call's begun steps.
type stepReadCounter struct {
	*idemsql.Store

	reads atomic.Int32
}

func (c *stepReadCounter) BegunSteps(ctx context.Context, p driver.BegunStepsParams) (driver.BegunStepsResult, error) {
	c.reads.Add(1)
	return c.Store.BegunSteps(ctx, p)
}

// Only a durable store keeps the call's lease as a window, which looks like the mark of a late run.
func TestOverviewReadsNoStepsOfACallThatCannotHaveALookup(t *testing.T) {
	t.Parallel()
	d, _ := allstores.SQL(t, testenv.SQLite)
	op := stores.Operation(t, "payments", d, idem.AtMostOnce)
	pay, err := idem.Wrap(op, "charge", idem.KeyOf(strings.Clone), func(context.Context, string) (string, error) {
		return "", context.DeadlineExceeded
	})
	testenv.Must(t, err)
	_, _ = pay(t.Context(), "order-7")

	counter := &stepReadCounter{Store: d.(*idemsql.Store)}
	o, err := admin.New(counter, ignore).Overview(t.Context(), admin.ScanAll)
	if reads := counter.reads.Load(); err != nil || o.Unknown != 1 || reads != 0 {
		t.Errorf("got %d unknown outcomes and %v after %d reads of steps; want one, without such a read", o.Unknown, err, reads)
	}
}
