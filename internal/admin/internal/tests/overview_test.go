package tests_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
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
