package wrap_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// limitError is an error both as a value and as a pointer.
type limitError struct{ Cents int }

func (limitError) Error() string { return "over the limit" }

func TestMixingUpARegisteredErrorAndItsPointerIsLoggedOnce(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		registered idem.OperationOption
		returned   error
		wantLines  int
	}{
		"a value for a pointer": {idem.Replayable[*limitError]("limit"), limitError{}, 1},
		"a pointer for a value": {idem.Replayable[limitError]("limit"), fmt.Errorf("charge: %w", error(&limitError{})), 1},
		"the registered type":   {idem.Replayable[*limitError]("limit"), &limitError{}, 0},
		"transient on purpose":  {idem.Replayable[*limitError]("limit"), idem.Transient(limitError{}), 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var log testenv.Log
			op := memoryOperation(t, idem.AtLeastOnce, c.registered, idem.WithLogger(log.Logger()))
			for range 3 {
				err := idem.Do(t.Context(), "pay-42", func(context.Context) error { return c.returned }, idem.On(op))
				testenv.WantMessage(t, err, "over the limit")
			}
			log.WantLines(t, c.wantLines, "Replayable registers")
		})
	}
}

func TestClassifierThatPanicsIsLoggedOnceWithoutThePanicsValue(t *testing.T) {
	t.Parallel()
	const cardNumber = "4242 4242 4242 4242"
	var log testenv.Log
	op := memoryOperation(t, idem.AtLeastOnce, idem.WithLogger(log.Logger()),
		idem.WithClassifier(func(error) idem.FailureKind { panic(cardNumber) }))
	for range 3 {
		testenv.WantMessage(t, idem.Do(t.Context(), "pay-42", func(context.Context) error { return errDeclined }, idem.On(op)), "declined")
	}
	log.WantLines(t, 1, "panicked")
	log.WantLines(t, 0, cardNumber)
}

func TestJobsMismatchSaysWhyItsFormerFingerprintFailed(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce)
	enqueue, err := idem.Later(op, "payout", idem.KeyOf(func(r payoutRequest) string { return r.ID }),
		func(context.Context, payoutRequest) error { return nil }, idem.WithInputFingerprint(),
		idem.WithFormerInputFingerprint(func(r payoutRequest) idem.ExecuteOption { return idem.WithFingerprint(r, "Amount") }))
	testenv.Must(t, err)
	testenv.Must(t, enqueue(t.Context(), payoutRequest{"7", "ann", 500}))
	err = enqueue(t.Context(), payoutRequest{"7", "ann", 499})
	wantError(t, err, idem.ErrMismatch)
	testenv.WantMessage(t, err, "Amount")
	testenv.Must(t, op.Drain(t.Context()))
}

func TestWrongOptionsGetAdviceThatFitsTheMistake(t *testing.T) {
	t.Parallel()
	refusal := func(o idem.OperationOption) error {
		return testenv.ErrorOf(idem.New("payments", stores.Memory(t), idem.AtLeastOnce, o))
	}
	testenv.WantMessage(t, refusal(idem.Replayable[*url.Error]("url")), "if Err holds the error's cause", `json:"-" msgpack:"-"`)
	testenv.WantMessage(t, refusal(idem.WithMaxLease(time.Second)), "default")
	testenv.WantMessage(t, refusal(idem.WithLeaseTTL(30)), "30*time.Second")
	if err := refusal(idem.WithLeaseTTL(500 * time.Microsecond)); err == nil || strings.Contains(err.Error(), "time.Second") {
		t.Errorf("got %v, want a refusal that doesn't suggest seconds", err)
	}
}

func TestOversizedResultIsLoggedOnceUnlessTheLimitWasLowered(t *testing.T) {
	t.Parallel()
	for limit, wantLines := range map[int]int{idem.DefaultMaxResultSize: 1, 100: 0} {
		var log testenv.Log
		op := memoryOperation(t, idem.AtLeastOnce, idem.WithMaxResultSize(limit), idem.WithLogger(log.Logger()))
		for _, key := range []string{"report-1", "report-2"} {
			_, err := idem.Execute(t.Context(), key, func(context.Context) ([]byte, error) { return make([]byte, limit+1), nil }, idem.On(op))
			testenv.Must(t, err)
		}
		log.WantLines(t, wantLines, "result too large")
	}
}

func TestUnknownOutcomeIsLoggedWithADeadlineOnlyIfItExpires(t *testing.T) {
	t.Parallel()
	var log testenv.Log
	op := memoryOperation(t, idem.AtMostOnce, idem.WithLogger(log.Logger()))
	timeOut := func(context.Context) error { return context.DeadlineExceeded }
	_ = idem.Do(t.Context(), "kept", timeOut, idem.On(op))
	_ = idem.Do(t.Context(), "brief", timeOut, idem.On(op), idem.WithRetention(72*time.Hour))

	log.WantLines(t, 2, "outcome unknown")
	log.WantLines(t, 0, "key=kept", "expires")
	log.WantLines(t, 1, "key=brief", "expires in 72h")
}

// currencyCode can't parse the text of its own zero value.
type currencyCode struct{ code string }

func (c *currencyCode) MarshalText() ([]byte, error) { return []byte(cmp.Or(c.code, "unset")), nil }

func (c *currencyCode) UnmarshalText(text []byte) error {
	if len(text) != len("EUR") {
		return errors.New("no such currency")
	}
	c.code = string(text)
	return nil
}

func TestJobThatCannotReadItsOwnInputIsRefused(t *testing.T) {
	t.Parallel()
	type payout struct {
		ID       string
		Currency currencyCode
	}
	op := memoryOperation(t, idem.AtLeastOnce)
	enqueue, err := idem.Later(op, "payout", idem.KeyOf(func(p payout) string { return p.ID }), func(context.Context, payout) error { return nil }, idem.WithoutFingerprint())
	testenv.Must(t, err)
	for code, want := range map[string]error{"EUR": nil, "": idem.ErrConfig} {
		if err := enqueue(t.Context(), payout{ID: "payout-" + code, Currency: currencyCode{code}}); !errors.Is(err, want) {
			t.Errorf("%q: got %v, want %v", code, err, want)
		}
	}
	testenv.Must(t, op.Drain(t.Context()))
}

func TestErrorsThatADeploymentCanCauseSaySo(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	op := memoryOperation(t, idem.AtLeastOnce)
	var c charge
	testenv.Must(t, testenv.ErrorOf(idem.Execute(ctx, "pay-42", c.Run, idem.On(op), idem.WithFingerprint(500))))

	_, err := idem.Execute(ctx, "pay-42", c.Run, idem.On(op), idem.WithFingerprint(501))
	testenv.WantMessage(t, err, "fingerprints differ", "deployment")

	type renamed receipt
	_, err = idem.Execute(ctx, "pay-42", func(context.Context) (renamed, error) { return renamed{}, nil }, idem.On(op))
	testenv.WantMessage(t, err, "deployment", "WithTypeName")

	saga, err := idem.Wrap(op, "saga", idem.KeyOf(func(int) string { return "order-7" }), func(ctx context.Context, _ int) (int, error) {
		return 0, cmp.Or(testenv.ErrorOf(idem.Step(ctx, "charge", c.Run)), context.DeadlineExceeded)
	}, idem.Resumable())
	testenv.Must(t, err)
	_, _ = saga(ctx, 500)
	testenv.WantMessage(t, testenv.ErrorOf(saga(ctx, 501)), "different input", "deployment")
}
