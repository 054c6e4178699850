package tests_test

import (
	"context"
	"errors"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestOversizedWaitingIDIsRefusedButItsRequestIsNeverSentAgain(t *testing.T) {
	t.Parallel()
	const limit = 64 << 10
	for size, wantStored := range map[int]int{limit: limit, limit + 1: 0, 2 << 20: 0} {
		synctest.Test(t, func(t *testing.T) {
			var log testenv.Log
			var stepErr error
			requests, stored := 0, -1
			op := stores.Operation(t, "payments", stores.Memory(t), idem.AtLeastOnce, idem.WithRetention(idem.RetainForever), idem.WithLogger(log.Logger()))
			pay, err := idem.Wrap(op, "pay", idem.KeyOf(strings.Clone), func(ctx context.Context, _ string) (paid bool, _ error) {
				paid, stepErr = idem.StepWithLookup(ctx, "debit", idem.Provider{KeyPurpose: "bank", SearchLag: time.Second},
					func(context.Context, string) (bool, error) {
						requests++
						return false, &idem.Waiting{ID: strings.Repeat("x", size)}
					},
					func(ctx context.Context, _ string) (bool, bool, error) {
						stored = len(idem.WaitingFor(ctx))
						return false, false, nil // would allow another request, if the first hadn't been accepted
					})
				return paid, stepErr
			}, idem.UntilDone())
			testenv.Must(t, err)

			_, err = pay(t.Context(), "o-1")
			if w, isWaiting := errors.AsType[*idem.Waiting](err); !isWaiting || len(w.ID) != size || !errors.As(stepErr, new(*idem.Waiting)) {
				t.Errorf("an ID of %d bytes: got %.200v, want the call and its step to wait", size, err)
			}
			const refusal = "but the limit is 65536"
			isRefused := wantStored == 0
			if strings.Contains(stepErr.Error(), refusal) != isRefused || (len(log.Lines(refusal)) == 1) != isRefused {
				t.Errorf("an ID of %d bytes: got %.300v and the log %.600s, want a refusal: %t", size, stepErr, log.Lines(), isRefused)
			}
			for range 3 {
				time.Sleep(time.Hour)
				testenv.Must(t, op.ResumeOnce(t.Context()))
			}
			if requests != 1 || stored != wantStored {
				t.Errorf("an ID of %d bytes: got %d requests and a stored ID of %d bytes, want 1 and %d", size, requests, stored, wantStored)
			}
		})
	}
}

func TestSearchLagAboveItsLimitIsRefusedBeforeAnyRequest(t *testing.T) {
	t.Parallel()
	const limit = 90 * 24 * time.Hour
	op := stores.Operation(t, "payments", stores.Memory(t), idem.AtLeastOnce, idem.WithRetention(idem.RetainForever))
	var stepErr error
	isSent := false
	pay, err := idem.Wrap(op, "pay", idem.KeyOf(time.Duration.String), func(ctx context.Context, lag time.Duration) (paid bool, _ error) {
		paid, stepErr = idem.StepWithLookup(ctx, "debit", idem.Provider{KeyPurpose: "bank", SearchLag: lag},
			func(context.Context, string) (bool, error) { isSent = true; return true, nil },
			func(context.Context, string) (bool, bool, error) { return false, false, nil })
		return paid, stepErr
	}, idem.UntilDone())
	testenv.Must(t, err)

	_, _ = pay(t.Context(), limit+time.Second)
	if testenv.WantMessage(t, stepErr, "at most 90 days"); isSent || !errors.Is(stepErr, idem.ErrConfig) {
		t.Errorf("got %v and a request: %t, want ErrConfig and none", stepErr, isSent)
	}
	testenv.Must(t, testenv.ErrorOf(pay(t.Context(), limit)))
}

func TestErrorQuotesOnlyTheStartOfAFunctionsName(t *testing.T) {
	t.Parallel()
	op, name := stores.Operation(t, "payments", stores.Memory(t), idem.AtLeastOnce), strings.Repeat("x", 1<<20)
	for _, err := range []error{op.Wake(t.Context(), name, "o-1"), testenv.ErrorOf(op.ResultOf[string](t.Context(), name, "o-1"))} {
		if !errors.Is(err, idem.ErrConfig) || len(err.Error()) > 1000 {
			t.Errorf("got %.1200v, want a short ErrConfig", err)
		}
	}
}

func TestResultSizeAboveASQLServersLimitIsRefused(t *testing.T) {
	t.Parallel()
	allstores.Each(t, []testenv.Name{testenv.SQLite, testenv.Postgres, testenv.MySQL}, func(t *testing.T, name testenv.Name) {
		t.Helper()
		store := allstores.NewPlace(t, name).Open(t).Driver
		for size, want := range map[int]error{2 << 20: nil, 1<<30 + 1: idem.ErrConfig, math.MaxInt: nil} {
			if _, err := idem.New("exports", store, idem.AtLeastOnce, idem.WithMaxResultSize(size)); !errors.Is(err, want) {
				t.Errorf("a size of %d: got %v, want %v", size, err, want)
			}
		}
	})
}
