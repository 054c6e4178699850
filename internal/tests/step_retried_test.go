package tests_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/operations"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestDeclineAfterAnOutageIsAHazardOnlyIfTheProviderMayNotRecognizeTheRetry(t *testing.T) {
	t.Parallel()
	stepKey := func(a *idem.Attempt) { a.StepKey("provider") }
	for name, c := range map[string]struct {
		inCharge, inOtherStep func(*idem.Attempt)
		outageHours           int
		opts                  []idem.OperationOption
		wantHazards           int
	}{
		"StepKey":                   {inCharge: stepKey, outageHours: 2},
		"DownstreamKey":             {inCharge: func(a *idem.Attempt) { a.DownstreamKey("provider") }, outageHours: 2},
		"no key":                    {outageHours: 2, wantHazards: 1},
		"only another step has one": {inOtherStep: stepKey, outageHours: 2, wantHazards: 1},
		"the key may be forgotten":  {inCharge: stepKey, outageHours: 30, wantHazards: 1},
		"the provider remembers it": {inCharge: stepKey, outageHours: 30, opts: []idem.OperationOption{idem.WithRerunWindow(72 * time.Hour)}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				hazards := 0
				observer := idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) {
					if n.Kind == idem.NoticeHazard && strings.Contains(n.Err.Error(), "an earlier run also started") {
						hazards++
					}
				}})
				op := stores.Operation(t, "billing", stores.Memory(t), idem.AtLeastOnce,
					append(c.opts, namesDeclined, observer, idem.WithRetention(30*24*time.Hour))...)
				step := func(ctx context.Context, name string, use func(*idem.Attempt), err error) error {
					return testenv.ErrorOf(idem.Step(ctx, name, func(ctx context.Context) (int, error) {
						if attempt, _ := idem.FromContext(ctx); use != nil {
							use(attempt)
						}
						return 1, err
					}))
				}

				for range c.outageHours {
					_ = idem.Do(t.Context(), "renewal", func(ctx context.Context) error {
						return step(ctx, "charge", c.inCharge, context.DeadlineExceeded)
					}, idem.On(op))
					time.Sleep(time.Hour)
				}
				testenv.Must(t, idem.Do(t.Context(), "renewal", func(ctx context.Context) error {
					testenv.Must(t, step(ctx, "tax", c.inOtherStep, nil))
					_ = step(ctx, "charge", c.inCharge, errDeclined)
					return step(ctx, "mark as past due", nil, nil)
				}, idem.On(op)))
				if hazards != c.wantHazards {
					t.Errorf("got %d hazards, want %d", hazards, c.wantHazards)
				}
			})
		})
	}
}

func TestDeclineIsNoHazardIfNoEarlierRunStartedItsStep(t *testing.T) {
	t.Parallel()
	step := func(ctx context.Context, name string, err error) error {
		return testenv.ErrorOf(idem.Step(ctx, name, func(context.Context) (int, error) { return 1, err }))
	}
	for _, isRetry := range []bool{false, true} {
		observer, hazards := operations.CollectingTexts(idem.NoticeHazard)
		op := memoryOperation(t, idem.AtLeastOnce, namesDeclined, observer)
		if isRetry {
			_ = idem.Do(t.Context(), "renewal", func(ctx context.Context) error { return step(ctx, "tax", context.DeadlineExceeded) }, idem.On(op))
		}
		testenv.Must(t, idem.Do(t.Context(), "renewal", func(ctx context.Context) error {
			if !isRetry {
				_ = step(ctx, "charge", context.DeadlineExceeded)
			}
			_ = step(ctx, "charge", errDeclined)
			return step(ctx, "mark as past due", nil)
		}, idem.On(op)))
		if len(*hazards) > 0 {
			t.Errorf("in a retry: %t: got the hazards %q, want none", isRetry, *hazards)
		}
	}
}
