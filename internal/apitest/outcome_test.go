package apitest_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/spy"
)

func TestOutcomeIsStoredWhenTheStoreAnswersAgain(t *testing.T) {
	t.Parallel()
	for name, failing := range map[string]spy.Hook{"not taken": spy.Fails, "reply lost": spy.Loses} {
		synctest.Test(t, func(t *testing.T) {
			store, pay := spy.New(t), new(charge)
			down := 3
			store.Set(&store.CompleteHook, func(ctx context.Context, do func() error) error {
				if down--; down >= 0 {
					return failing(ctx, do)
				}
				return do()
			})
			op := operationOn(t, store, idem.AtLeastOnce)
			res, err := idem.ExecuteResult(t.Context(), "pay-42", pay.run, idem.On(op))
			if err != nil || !res.Recorded || res.CompletedAt.IsZero() {
				t.Fatalf("%s: %+v, %v", name, res, err)
			}
			if again, err := idem.Execute(t.Context(), "pay-42", pay.run, idem.On(op)); err != nil || again != res.Value {
				t.Fatalf("%s: duplicate: %v, %v", name, again, err)
			}
		})
	}
}

func TestCallerGetsTheResultAlthoughItCannotBeStored(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, pay := spy.New(t), new(charge)
		store.Set(&store.CompleteHook, spy.Fails)
		var log bytes.Buffer
		var notices []idem.NoticeKind
		op := operationOn(t, store, idem.AtLeastOnce, idem.WithLeaseTTL(10*time.Second),
			idem.WithLogger(slog.New(slog.NewTextHandler(&log, nil))),
			idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) { notices = append(notices, n.Kind) }}))
		start := time.Now()
		res, err := idem.ExecuteResult(t.Context(), "pay-42", pay.run, idem.On(op))
		if err != nil || res.Recorded || res.Value.Amount != 1 {
			t.Fatalf("%+v, %v", res, err)
		}
		if took := time.Since(start); took > 10*time.Second {
			t.Fatal("the caller waited for longer than its lease:", took)
		}
		if notices[len(notices)-1] != idem.NoticeNotRecorded || !strings.Contains(log.String(), "outcome not recorded") {
			t.Fatalf("the notices are %v, the log is %s; both must report the outcome that is not stored", notices, log.String())
		}
	})
}

func TestOwnerThatHasLostItsLeaseCannotOverwriteTheNewOutcome(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, pay := spy.New(t), new(charge)
		store.Set(&store.RenewHook, spy.Fails)
		op := operationOn(t, store, idem.AtLeastOnce, idem.WithLeaseTTL(time.Second))
		other := operationOn(t, store, idem.AtLeastOnce)
		res, err := idem.ExecuteResult(t.Context(), "pay-42", func(ctx context.Context) (receipt, error) {
			time.Sleep(2 * time.Second) // the function ignores its context
			if _, err := idem.Execute(context.Background(), "pay-42", pay.run, idem.On(other)); err != nil {
				t.Error(err)
			}
			return receipt{Amount: 99}, nil
		}, idem.On(op))
		if err != nil || res.Recorded || res.Value.Amount != 99 {
			t.Fatalf("%+v, %v", res, err)
		}
		if got, err := idem.Execute(t.Context(), "pay-42", pay.run, idem.On(op)); err != nil || got.Amount != 1 {
			t.Fatal("the outcome of the new owner was overwritten:", got, err)
		}
	})
}

func TestResultThatIsTooLargeIsOmitted(t *testing.T) {
	t.Parallel()
	large := strings.Repeat("x", 2000)
	tooLarge := func(ctx context.Context, do func() error) error { return driver.ErrTooLarge }
	for name, set := range map[string]func(*spy.Driver) []idem.OperationOption{
		"option": func(*spy.Driver) []idem.OperationOption { return []idem.OperationOption{idem.WithMaxResultSize(1000)} },
		"backend": func(s *spy.Driver) []idem.OperationOption {
			s.Set(&s.CompleteHook, func(ctx context.Context, do func() error) error {
				s.Set(&s.CompleteHook, nil)
				return tooLarge(ctx, do)
			})
			return nil
		},
	} {
		store := spy.New(t)
		op := operationOn(t, store, idem.AtLeastOnce, set(store)...)
		runs := 0
		call := func() (string, error) {
			return idem.Execute(t.Context(), "pay-42", func(context.Context) (string, error) { runs++; return large, nil }, idem.On(op))
		}
		if got, err := call(); err != nil || got != large {
			t.Fatalf("%s: the first caller gets %d bytes, %v", name, len(got), err)
		}
		_, err := call()
		if wantError(t, err, idem.ErrResultOmitted); runs != 1 {
			t.Fatalf("%s: %d runs", name, runs)
		}
	}
}

// damaged is a store that returns outcomes with one wrong byte.
type damaged struct {
	*spy.Driver

	at   int // the position of the wrong byte
	size int // the length of the last outcome
}

func (d *damaged) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	res, err := d.Driver.Claim(ctx, p)
	if d.size = len(res.Outcome); d.at < d.size {
		res.Outcome = bytes.Clone(res.Outcome)
		res.Outcome[d.at] ^= 0x03
	}
	return res, err
}

func TestFunctionDoesNotRunAgainIfItsOutcomeIsDamaged(t *testing.T) {
	t.Parallel()
	store, pay := &damaged{Driver: spy.New(t), at: 1 << 20}, new(charge)
	op := operationOn(t, store, idem.AtLeastOnce)
	for range 2 {
		if _, err := idem.Execute(t.Context(), "pay-42", pay.run, idem.On(op)); err != nil {
			t.Fatal(err)
		}
	}
	for store.at = range store.size {
		_, err := idem.Execute(t.Context(), "pay-42", pay.run, idem.On(op))
		if wantError(t, err, idem.ErrUnreadable); pay.runs.Load() != 1 {
			t.Fatal("the function ran again")
		}
	}
}

func TestTombstoneFollowsAfterTheRetention(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op, pay := newOperation(t, idem.AtLeastOnce, idem.WithTombstone(time.Hour)), new(charge)
		call := func(opts ...idem.ExecuteOption) error {
			_, err := idem.Execute(t.Context(), "pay-42", pay.run, append(opts, idem.On(op), idem.WithRetention(time.Minute))...)
			return err
		}
		testenv.Must(t, call())
		time.Sleep(time.Minute + time.Millisecond)
		wantError(t, call(), idem.ErrKeyExpired)
		time.Sleep(time.Hour)
		if err := call(); err != nil || pay.runs.Load() != 2 {
			t.Fatal("the function did not run after the end of the tombstone:", err, pay.runs.Load())
		}
	})
}

func TestRetainOverridesWithRetention(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op, runs := newOperation(t, idem.AtLeastOnce), 0
		call := func() {
			_ = idem.Do(t.Context(), "pay-42", func(ctx context.Context) error {
				runs++
				a, _ := idem.FromContext(ctx)
				wantError(t, a.Retain(30), idem.ErrConfig)
				return errors.Join(idem.Permanent(errDeclined), a.Retain(time.Second))
			}, idem.On(op))
		}
		call()
		time.Sleep(999 * time.Millisecond)
		call()
		if runs != 1 {
			t.Fatal("the function ran again, although its outcome was to be kept for 1 s")
		}
		time.Sleep(2 * time.Millisecond)
		if call(); runs != 2 {
			t.Fatal("the outcome was kept for longer than 1 s")
		}
	})
}

func TestDoNotRecordReleasesTheKeyOrMakesItsOutcomeUnknown(t *testing.T) {
	t.Parallel()
	for g, want := range map[idem.Guarantee]driver.State{
		idem.AtLeastOnce: driver.StateReleased, idem.AtMostOnce: driver.StateUncertain,
	} {
		op := newOperation(t, g)
		res, err := idem.ExecuteResult(t.Context(), "pay-42", func(ctx context.Context) (int, error) {
			a, _ := idem.FromContext(ctx)
			return 7, a.DoNotRecord()
		}, idem.On(op))
		if err != nil || res.Recorded || res.Value != 7 {
			t.Fatalf("%v: %+v, %v", g, res, err)
		}
		if rec, _, err := op.Inspect(t.Context(), "pay-42"); err != nil || rec.State != want {
			t.Fatalf("%v: %v, %v; want %v", g, rec.State, err, want)
		}
	}
}

func TestAttemptCannotBeChangedAfterTheFunctionHasReturned(t *testing.T) {
	t.Parallel()
	op := newOperation(t, idem.AtLeastOnce)
	var a *idem.Attempt
	_ = idem.Do(t.Context(), "pay-42", func(ctx context.Context) error { a, _ = idem.FromContext(ctx); return nil }, idem.On(op))
	wantError(t, a.DoNotRecord(), idem.ErrConfig)
	wantError(t, a.Retain(time.Hour), idem.ErrConfig)
}

func TestFailOpenDoesNotStoreTheOutcome(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, pay := spy.New(t), new(charge)
		op := operationOn(t, store, idem.AtLeastOnce, idem.WithFailOpen())
		store.ClaimHooks = append(store.ClaimHooks, spy.Fails, spy.Fails, spy.Fails)
		for i, recorded := range []bool{false, true, true} {
			res, err := idem.ExecuteResult(t.Context(), "pay-42", pay.run, idem.On(op))
			if err != nil || res.Recorded != recorded {
				t.Fatalf("call %d: %+v, %v", i, res, err)
			}
		}
		if pay.runs.Load() != 2 {
			t.Fatal(pay.runs.Load(), "runs")
		}
	})
}

// explodes is a codec and a transform whose methods panic.
type explodes struct{ codec.Codec }

func (explodes) Append([]byte, any) ([]byte, error)          { panic("codec") }
func (explodes) Decode([]byte, any) error                    { panic("codec") }
func (explodes) Seal([]byte, []byte, []byte) ([]byte, error) { panic("transform") }
func (explodes) Open([]byte, []byte, []byte) ([]byte, error) { panic("transform") }

func TestCallerGetsTheResultAlthoughTheCodecPanics(t *testing.T) {
	t.Parallel()
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce} {
		op, pay := newOperation(t, g), new(charge)
		bad := idem.WithCodec(explodes{codec.JSON()})
		got, err := idem.Execute(t.Context(), "pay-42", pay.run, idem.On(op), bad)
		if err != nil || got.Amount != 1 {
			t.Fatalf("%v: the caller gets %v, %v", g, got, err)
		}
		_, err = idem.Execute(t.Context(), "pay-42", pay.run, idem.On(op))
		wantError(t, err, idem.ErrResultOmitted)

		_, _ = idem.Execute(t.Context(), "pay-43", pay.run, idem.On(op), idem.WithCodec(codec.JSON()))
		_, err = idem.Execute(t.Context(), "pay-43", pay.run, idem.On(op), bad)
		if wantError(t, err, idem.ErrUnreadable); pay.runs.Load() != 2 {
			t.Fatalf("%v: %d runs", g, pay.runs.Load())
		}
	}
}

func TestCallerGetsTheResultAlthoughATransformPanics(t *testing.T) {
	t.Parallel()
	op, pay := newOperation(t, idem.AtLeastOnce, idem.WithTransforms(explodes{codec.JSON()})), new(charge)
	got, err := idem.Execute(t.Context(), "pay-42", pay.run, idem.On(op))
	if err != nil || got.Amount != 1 {
		t.Fatal(got, err)
	}
	_, err = idem.Execute(t.Context(), "pay-42", pay.run, idem.On(op))
	if wantError(t, err, idem.ErrResultOmitted); pay.runs.Load() != 1 {
		t.Fatal(pay.runs.Load(), "runs")
	}
}

// listed is a codec that cannot be compared with ==.
type listed struct {
	codec.Codec
	_ []string
}

func TestCodecNeedNotBeComparable(t *testing.T) {
	t.Parallel()
	op, pay := newOperation(t, idem.AtLeastOnce, idem.WithCodec(listed{Codec: codec.JSON()})), new(charge)
	for range 2 {
		for _, opts := range [][]idem.ExecuteOption{nil, {idem.WithCodec(listed{Codec: codec.MessagePack()})}} {
			if got, err := idem.Execute(t.Context(), "pay-42", pay.run, append(opts, idem.On(op))...); err != nil || got.Amount != 1 {
				t.Fatal(got, err)
			}
		}
	}
}

// pointerError is an error whose Error method panics if the pointer is nil. A
// function may return such a nil pointer by mistake.
type pointerError struct{ Text string }

func (e *pointerError) Error() string { return e.Text }

func TestNilPointerErrorIsAFailure(t *testing.T) {
	t.Parallel()
	for _, opts := range [][]idem.OperationOption{nil, {idem.Replayable[*pointerError]("pointer")}} {
		for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce} {
			op := lenientOperation(t, g, opts...)
			var none *pointerError
			fail := func(context.Context) error { return none }
			if err := idem.Do(t.Context(), "pay-42", fail, idem.On(op)); err != error(none) { //nolint:errorlint // unchanged
				t.Fatalf("%v: %T", g, err)
			}
			var replayed *idem.ReplayedError
			if err := idem.Do(t.Context(), "pay-42", fail, idem.On(op)); !errors.As(err, &replayed) || replayed.Error() == "" {
				t.Fatalf("%v: %T", g, err)
			}
		}
	}
}
