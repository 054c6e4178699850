package tests_test

import (
	"cmp"
	"context"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/testenv"
)

func TestResumableCallIsReportedOnlyIfItStillFailsAfterTenMinutes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		lateRun     func() error // what recording the charge does after the first ten minutes
		byClient    bool
		wantNotices int32
		wantCause   string // default: EOF
	}{
		"Resume fails":        {lateRun: func() error { return io.EOF }, wantNotices: 1},
		"Resume panics":       {lateRun: func() error { panic(io.EOF) }, wantNotices: 1},
		"a retry fails":       {lateRun: func() error { return io.EOF }, byClient: true, wantNotices: 1},
		"a retry panics":      {lateRun: func() error { panic(io.EOF) }, byClient: true, wantNotices: 1, wantCause: "panicked"},
		"Resume succeeds":     {lateRun: func() error { return nil }},
		"Resume is declined":  {lateRun: func() error { return errDeclined }},
		"a retry is declined": {lateRun: func() error { return errDeclined }, byClient: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				var notices atomic.Int32
				var log testenv.Log
				observer := idem.Observer{Notice: func(_ context.Context, n idem.Notice) {
					if n.Kind == idem.NoticeRepeatedFailure && n.Info.Key == "order-7" {
						notices.Add(1)
					}
				}}
				op := memoryOperation(t, idem.AtLeastOnce, namesDeclined, idem.WithObserver(observer), idem.WithLogger(log.Logger()))

				record := func() error { return io.EOF }
				order, err := idem.Wrap(op, "order", idem.KeyOf(strings.Clone), func(ctx context.Context, _ string) (int, error) {
					return 0, errors.Join(failedStep(ctx, "charge", nil), record())
				}, idem.Resumable())
				testenv.Must(t, err)

				for range 3 {
					_, _ = order(t.Context(), "order-7")
					time.Sleep(4 * time.Minute)
					if notices.Load() != 0 {
						t.Fatal("a call was reported in its first ten minutes")
					}
				}
				record = c.lateRun
				if c.byClient {
					_ = outcome.Guard(func() error {
						_, err := order(t.Context(), "order-7")
						return err
					})
				} else {
					testenv.Must(t, op.ResumeOnce(t.Context()))
				}

				lines := log.Lines("idem: repeated failure", "key=order-7", "still unfinished after 12m0s", cmp.Or(c.wantCause, "EOF"))
				if notices.Load() != c.wantNotices || len(lines) != int(c.wantNotices) {
					t.Errorf("got %d notices and the log lines %q, want %d of each", notices.Load(), log.Lines(), c.wantNotices)
				}
			})
		})
	}
}
