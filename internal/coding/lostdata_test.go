package coding_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// estimate loses its amount in a copy.
type estimate struct {
	ID    string
	cents int
}

func returnEstimate(context.Context) (estimate, error) { return estimate{ID: "q-1", cents: 4000}, nil }

func TestResultThatLacksDataIsUnreadableUntilItsTypeIsUnchecked(t *testing.T) {
	t.Parallel()
	for _, c := range []codec.Codec{codec.MessagePack(), codec.JSON()} {
		store, runs := stores.Memory(t), 0
		ask := func(opts ...idem.OperationOption) (estimate, error) {
			op := operationOn(t, store, idem.AtLeastOnce, append(opts, idem.WithCodec(c))...)
			return idem.Execute(t.Context(), "q-1", func(ctx context.Context) (estimate, error) {
				runs++
				return returnEstimate(ctx)
			}, idem.On(op))
		}

		if first, err := ask(); err != nil || first.cents != 4000 {
			t.Errorf("%s: the first caller got %+v, %v; want the real result", c.Name(), first, err)
		}
		duplicate, err := ask()
		wantAdvice(t, err, idem.ErrUnreadable, "estimate.cents", "WithUncheckedType[coding_test.estimate]")
		if duplicate != (estimate{}) {
			t.Errorf("%s: the duplicate got %+v with its error, want nothing", c.Name(), duplicate)
		}
		accepted, err := ask(idem.WithUncheckedType[*estimate]())
		if err != nil || accepted != (estimate{ID: "q-1"}) || runs != 1 {
			t.Errorf("%s: got %+v, %v after %d runs; want the exported field of the only run", c.Name(), accepted, err, runs)
		}
	}
}

func TestUncheckedTypeHidesOnlyItsOwnLoss(t *testing.T) {
	t.Parallel()
	type offer struct {
		Estimate estimate
		fee      int
	}
	op := memoryOperation(t, idem.AtLeastOnce, idem.WithUncheckedType[estimate]())
	for fee, want := range []error{nil, idem.ErrUnreadable} {
		var err error
		for range 2 {
			_, err = idem.Execute(t.Context(), fmt.Sprint("offer-", fee), func(context.Context) (offer, error) {
				return offer{Estimate: estimate{cents: 4000}, fee: fee}, nil
			}, idem.On(op))
		}
		if !errors.Is(err, want) {
			t.Errorf("with a fee of %d: got %v, want %v", fee, err, want)
		}
	}
}

func TestLaterRunNeverActsOnAStepThatLacksData(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce)
	var seen []int
	payOut := func(ctx context.Context) error {
		q, err := idem.Step(ctx, "estimate", returnEstimate)
		if err != nil {
			return err
		}
		seen = append(seen, q.cents)
		return context.DeadlineExceeded
	}

	_ = idem.Do(t.Context(), "payout-1", payOut, idem.On(op))
	wantAdvice(t, idem.Do(t.Context(), "payout-1", payOut, idem.On(op)), idem.ErrUnreadable, "estimate.cents")
	if len(seen) != 1 || seen[0] != 4000 {
		t.Errorf("the runs saw the amounts %v, want only 4000", seen)
	}
}

// sdkResponse keeps its body, as generated SDKs do.
type sdkResponse struct {
	ID   string
	body []byte
}

func (r *sdkResponse) UnmarshalJSON(body []byte) error {
	r.body = body
	var id string
	err := json.Unmarshal(body, &id)
	r.ID = id
	return err
}

// refusalsOfType returns what idem says about T wherever a program can store one.
func refusalsOfType[T any](t *testing.T, opts ...idem.OperationOption) map[string]error {
	t.Helper()
	op := memoryOperation(t, idem.AtLeastOnce, opts...)
	keyOf := func(T) (string, error) { return "k", nil }
	returnZero := func(context.Context) (zero T, _ error) { return zero, nil }

	_, ofResult := idem.Execute(t.Context(), "result", returnZero, idem.On(op))
	ofStep := idem.Do(t.Context(), "saga", func(ctx context.Context) error { return testenv.ErrorOf(idem.Step(ctx, "step", returnZero)) }, idem.On(op))
	_, ofWrap := idem.Wrap(op, "wrapped", idem.KeyOf(func(id string) string { return id }),
		func(ctx context.Context, _ string) (T, error) { return returnZero(ctx) }, idem.WithInputFingerprint())
	_, ofResumable := idem.Wrap(op, "resumable", keyOf,
		func(context.Context, T) (int, error) { return 0, nil }, idem.Resumable(), idem.WithInputFingerprint())
	_, ofLater := idem.Later(op, "job", keyOf, func(context.Context, T) error { return nil }, idem.WithoutFingerprint())
	return map[string]error{"Execute": ofResult, "Step": ofStep, "Wrap": ofWrap, "Resumable": ofResumable, "Later": ofLater}
}

func wantTypeRefused[T any](t *testing.T, advice ...string) {
	t.Helper()
	for place, err := range refusalsOfType[T](t) {
		t.Run(place, func(t *testing.T) { wantAdvice(t, err, idem.ErrConfig, advice...) })
	}
}

func wantTypeAccepted[T any](t *testing.T, opts ...idem.OperationOption) {
	t.Helper()
	for place, err := range refusalsOfType[T](t, opts...) {
		if err != nil {
			t.Errorf("%s: got %v, want no error", place, err)
		}
	}
}

func TestTypeThatKeepsItsBodyIsRefusedBeforeItHasAValue(t *testing.T) {
	t.Parallel()
	type page struct{ Items []*sdkResponse }
	wantTypeRefused[page](t, "its field body", "WithUncheckedType[coding_test.sdkResponse]")
	wantTypeAccepted[page](t, idem.WithUncheckedType[sdkResponse]())
}

func TestSecretThatJSONHidesIsStoredOnlyOnRequest(t *testing.T) {
	t.Parallel()
	type (
		user struct {
			Name         string
			PasswordHash []byte `json:"-"`
		}
		session struct {
			User *user `json:"-"`
		}
		decided struct {
			PasswordHash []byte `json:"-" msgpack:"-"`
			Token        string `json:"-" msgpack:"Token"`
			Tenant       string `json:"-"`
		}
	)
	wantTypeRefused[user](t, "PasswordHash", "`msgpack:\"-\"`", "`msgpack:\"PasswordHash\"`")
	wantTypeRefused[session](t, "PasswordHash")
	wantTypeAccepted[decided](t)
	wantTypeAccepted[user](t, idem.WithUncheckedType[user]())
	wantTypeAccepted[user](t, idem.WithCodec(codec.JSON())) // which leaves the field out
}

type shortfallError struct {
	Account string
	cents   int
}

func (e *shortfallError) Error() string { return fmt.Sprint(e.Account, " lacks ", e.cents) }

func TestErrorWithAnUnexportedAmountCannotBeRegistered(t *testing.T) {
	t.Parallel()
	register := idem.Replayable[*shortfallError]("shortfall")
	_, err := idem.New("payments", stores.Memory(t), idem.AtLeastOnce, register)
	wantAdvice(t, err, idem.ErrConfig, "shortfallError.cents", "WithUncheckedType[coding_test.shortfallError]")

	_, err = idem.New("payments", stores.Memory(t), idem.AtLeastOnce, register, idem.WithUncheckedType[shortfallError]())
	testenv.Must(t, err)
}

type (
	oldRefusalError struct{ Cents int }
	newRefusalError struct{ Amount int }
)

func (*oldRefusalError) Error() string { return "refused" }
func (*newRefusalError) Error() string { return "refused" }

func TestRenamedFieldOfAnErrorIsNeverReplayedAsZero(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	before := operationOn(t, store, idem.AtLeastOnce, idem.Replayable[*oldRefusalError]("refusal"))
	_ = idem.Do(t.Context(), "pay-42", endsWith(&oldRefusalError{Cents: 500}), idem.On(before))

	after := operationOn(t, store, idem.AtLeastOnce, idem.Replayable[*newRefusalError]("refusal"))
	wantAdvice(t, idem.Do(t.Context(), "pay-42", endsWith(nil), idem.On(after)), idem.ErrUnreadable, `"refusal"`, "alias")
}

func TestSentinelSurvivesAFailureThatIsTooLarge(t *testing.T) {
	t.Parallel()
	errNoFunds := errors.New("no funds")
	op := memoryOperation(t, idem.AtLeastOnce, idem.ReplayableSentinel("no funds", errNoFunds), idem.WithMaxResultSize(2000))
	_ = idem.Do(t.Context(), "pay-42", endsWith(fmt.Errorf("%w: %5000s", errNoFunds, "body")), idem.On(op))

	if err := idem.Do(t.Context(), "pay-42", endsWith(nil), idem.On(op)); !errors.Is(err, errNoFunds) {
		t.Errorf("got %.50v, want the sentinel", err)
	}
}

func TestRefundThatIdemRefusesKeepsItsSagaUnfinished(t *testing.T) {
	t.Parallel()
	store, refunds := stores.Memory(t), 0
	saga := func(ctx context.Context) error {
		_, declined := idem.Step(ctx, "book", func(context.Context) (int, error) { return 0, errDeclined })
		_, _ = idem.Step(ctx, "refund", func(context.Context) (sdkResponse, error) {
			refunds++
			return sdkResponse{}, nil
		})
		return declined
	}

	err := idem.Do(t.Context(), "trip-7", saga, idem.On(operationOn(t, store, idem.AtLeastOnce, idem.ReplayableSentinel("declined", errDeclined))))
	wantAdvice(t, err, idem.ErrConfig)

	corrected := operationOn(t, store, idem.AtLeastOnce, idem.ReplayableSentinel("declined", errDeclined), idem.WithUncheckedType[sdkResponse]())
	if err := idem.Do(t.Context(), "trip-7", saga, idem.On(corrected)); !errors.Is(err, errDeclined) || refunds != 1 {
		t.Errorf("got %v after %d refunds, want the decline after one", err, refunds)
	}
}

func TestAdviceForALostUnexportedFieldIsToExportIt(t *testing.T) {
	t.Parallel()
	op, notices := reporting(t, idem.NoticeIgnoredField)
	testenv.Must(t, testenv.ErrorOf(idem.Execute(t.Context(), "quote-1", returnEstimate, idem.On(op))))
	if len(*notices) != 1 || !strings.Contains((*notices)[0], "estimate.cents; export it") {
		t.Errorf("got the notices %q, want one that says to export the field", *notices)
	}
}
