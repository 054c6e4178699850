package tests_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
	"github.com/idem-go/idem/internal/protocol/steprecord"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestSampleComesFromTheSameFunctionAndStep(t *testing.T) {
	t.Parallel()
	anns, bobs := keyIn("payments", "k", "charge", "ann"), keyIn("payments", "k", "charge", "bob")
	stepOf := func(call driver.Key, name string) driver.Key {
		return steprecord.KeyOf(&driver.Record{Key: call}, name)
	}
	for other, want := range map[driver.Key]string{
		bobs:                                           "call",
		keyIn("payments", "k"):                         "",
		keyIn("payments", "k", "refund", "bob"):        "",
		keyIn("orders", "k", "charge", "bob"):          "",
		keyIn("payments", "k", "charge", "idem.Later"): "",

		stepOf(bobs, "pay"): "step",
		stepOf(keyIn("payments", "other", "charge", "ann"), "pay"):     "step",
		stepOf(keyIn("payments", "other", "charge", "ann"), "reserve"): "",
		stepOf(keyIn("payments", "pay", "charge", "bob"), "reserve"):   "",
		stepOf(keyIn("payments", "k", "refund", "bob"), "pay"):         "",

		keyIn(bobs.Scope, stepOf(bobs, "pay").ID): "", // a call whose operation and key only look like a step's
	} {
		s := admin.New(holding(t, unknownAt(anns), succeededWith(t, other, "string", "ch_1")), ignore)
		r := showKey(t, s, anns)
		ofCall, callErr := s.SampleResults(t.Context(), &r)
		ofStep, stepErr := s.SampleStepResults(t.Context(), &r, "pay")
		testenv.Must(t, errors.Join(callErr, stepErr))
		if (ofCall.Recent() != nil) != (want == "call") || (ofStep.Recent() != nil) != (want == "step") {
			t.Errorf("%v: got %v for the call and %v for its step, want a sample for %q", other, ofCall.Recent(), ofStep.Recent(), want)
		}
	}
}

// reviewerAmong returns a function that reviews a finding beside other records, the most recent first.
func reviewerAmong(t *testing.T, others ...driver.Record) func(admin.Finding) (admin.Review[admin.Finding], error) {
	t.Helper()
	for i := range others {
		others[i].Key, others[i].CompletedAt = keyIn("payments", strconv.Itoa(i)), noon.Add(-time.Duration(i))
	}
	s := admin.New(holding(t, append(others, unknownAt(keyIn("payments", "k")))...), ignore)
	r := show(t, s, "k")
	return func(f admin.Finding) (admin.Review[admin.Finding], error) {
		return s.Review(t.Context(), &r, f, admin.Attended)
	}
}

func TestResultIsJudgedByTheClosestOfSeveralFunctionsResults(t *testing.T) {
	t.Parallel()
	result := func(v any) driver.Record { return succeededWith(t, driver.Key{}, fmt.Sprintf("%T", v), v) }
	nothing := succeededWith(t, driver.Key{}, "struct{}", nil)
	unreadable := driver.Record{State: driver.StateCompleted, Outcome: envelope.Close(envelope.AppendHeader(nil, envelope.Value, "gob", "receipt", ""))}
	far, near := result(map[string]any{"cents": 1, "fee": 1, "tax": 1}), result(map[string]any{"cents": 1, "tip": 1})

	for _, c := range []struct {
		others  []driver.Record
		reasons map[string]string
	}{
		{[]driver.Record{nothing, result("ch_1")}, map[string]string{`null`: "", `"ch_7"`: "", `5`: "instead of a string"}},
		{[]driver.Record{unreadable}, map[string]string{`5`: "no other result"}},
		{[]driver.Record{result("ch_1"), result(true)}, map[string]string{`5`: "instead of a string"}},
		{[]driver.Record{far, near, far}, map[string]string{`{"cents":5}`: `lacks the field "tip"`}},
	} {
		review := reviewerAmong(t, c.others...)
		wantVerdicts(t, func(f admin.Finding) error { return testenv.ErrorOf(review(f)) }, c.reasons)
	}
}

func TestOverrideIsReportedOnlyIfItWaivesAMismatch(t *testing.T) {
	t.Parallel()
	response, err := admin.FoundResponse(201, nil, nil)
	testenv.Must(t, err)
	alone, beside := reviewerAmong(t), reviewerAmong(t, succeededWith(t, driver.Key{}, "string", "ch_1"))

	for name, c := range map[string]struct {
		review  func(admin.Finding) (admin.Review[admin.Finding], error)
		finding admin.Finding
		want    string
	}{
		"no sample":  {alone, found(t, `5`), ""},
		"match":      {beside, found(t, `"ch_7"`), ""},
		"null":       {beside, found(t, `null`), ""},
		"response":   {beside, response, ""},
		"other type": {beside, found(t, `5`), "unlike the recent ones"},
		"empty":      {beside, found(t, `""`), "empty result"},
	} {
		review, err := c.review(c.finding.Unchecked())
		if got := review.WaivedWarning(); err != nil || !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q and %v, want %q", name, got, err, c.want)
		}
	}
}

// reviewStepBeside reviews a result for a step that returned sample in another call.
func reviewStepBeside[T any](t *testing.T, sample T, result string, opts ...idem.OperationOption) error {
	t.Helper()
	d, s := memory(t)
	op := stores.Operation(t, "payments", d, idem.AtMostOnce, opts...)
	for key, err := range map[string]error{"paid": nil, "k": context.DeadlineExceeded} {
		_ = idem.Do(t.Context(), key, func(ctx context.Context) error {
			return testenv.ErrorOf(idem.Step(ctx, "pay", func(context.Context) (T, error) { return sample, err }))
		}, idem.On(op))
	}
	r := show(t, s, "k")
	return testenv.ErrorOf(s.ReviewStep(t.Context(), &r, foundStep(t, "pay", result)))
}

func TestStepMayUseJSONNamesOnlyWhereTheSampleCannotShowThem(t *testing.T) {
	t.Parallel()
	type (
		transfer struct {
			TransferID, Note string
			Cents            int
		}
		tagged struct {
			ID string `msgpack:"transferid"`
		}
	)
	sample := transfer{TransferID: "tr_1", Cents: 900}
	testenv.Must(t, reviewStepBeside(t, sample, `{"transfer_id":"tr_2","cents":500}`))

	for name, err := range map[string]error{
		"JSON's own names":       reviewStepBeside(t, sample, `{"transfer_id":"tr_2","cents":500}`, idem.WithCodec(codec.JSON())),
		"a name from a tag":      reviewStepBeside(t, tagged{"tr_1"}, `{"transfer_id":"tr_2"}`),
		"one name of two fields": reviewStepBeside(t, sample, `{"transfer_id":"tr_2","amount":500}`),
	} {
		if !errors.Is(err, admin.ErrUnlike) {
			t.Errorf("%s: got %v, want a doubt", name, err)
		}
	}
}

func TestStepReceivesAnOperatorsResultWithTheTypesOfTheSample(t *testing.T) {
	t.Parallel()
	d, s := memory(t)
	op := stores.Operation(t, "payments", d, idem.AtLeastOnce)
	call := func(key string, err error) (got map[string]any) {
		_ = idem.Do(t.Context(), key, func(ctx context.Context) (stepErr error) {
			got, stepErr = idem.Step(ctx, "pay", func(context.Context) (map[string]any, error) { return map[string]any{"cents": 1}, err })
			return stepErr
		}, idem.On(op))
		return got
	}
	call("paid", nil)
	call("k", context.DeadlineExceeded)

	r := show(t, s, "k")
	review, err := s.ReviewStep(t.Context(), &r, foundStep(t, "pay", `{"cents":500}`))
	testenv.Must(t, errors.Join(err, s.ResolveStep(t.Context(), r, review.Finding, why)))
	if got := call("k", nil)["cents"]; got != 500 {
		t.Errorf("got the %T %v, want the int 500", got, got)
	}
}

func TestOperatorIsToldThatAnEncryptedStepsResultWouldBePlaintext(t *testing.T) {
	t.Parallel()
	testenv.WantMessage(t, reviewStepBeside(t, "tr_1", `"tr_2"`, encrypted(t)), "would be stored unencrypted")
}
