package tests_test

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vmihailenco/msgpack/v5/msgpcode"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// wantShownFormReplays records value for another key exactly as the tools show it.
func wantShownFormReplays[T any](t *testing.T, value T) {
	t.Helper()
	d, s := memory(t)
	op := stores.Operation(t, "payments", d, idem.AtMostOnce)
	call := func(key string, err error) (T, error) {
		return idem.Execute(t.Context(), key, func(context.Context) (T, error) { return value, err }, idem.On(op))
	}
	testenv.Must(t, testenv.ErrorOf(call("paid", nil)))
	_, _ = call("lost", context.DeadlineExceeded)

	shown, lost := string(show(t, s, "paid").Outcome.Result), show(t, s, "lost")
	review, err := s.Review(t.Context(), &lost, found(t, shown), admin.Attended)
	testenv.Must(t, err)
	testenv.Must(t, s.Resolve(t.Context(), lost, review.Finding, why))
	if got, err := call("lost", errDeclined); err != nil || !reflect.DeepEqual(got, value) {
		t.Errorf("%.200s: got %#v and %v, want %#v", shown, got, err, value)
	}

	page, err := s.List(t.Context(), admin.ListParams{Status: admin.Succeeded})
	if r := show(t, s, "lost"); err != nil || len(page.Records) != 2 || !r.ByOperator || r.Outcome.Problem != "" {
		t.Errorf("%.200s: got %+v, %v, and %d listed successes, want an operator's result and 2", shown, r.Outcome, err, len(page.Records))
	}
}

func TestValuesInAnInterfaceKeepTheTypesOfTheSample(t *testing.T) {
	t.Parallel()
	everything := map[string]any{
		"int": 500, "float": 500.0, "int64": int64(1<<62 + 1), "uint8": uint8(7), "float32": float32(1.5), "nil": nil,
		"at": time.Date(2027, 1, 5, 9, 0, 0, 0, time.UTC), "wait": time.Minute, "bytes": []byte("abc"), "number": json.Number("1.10"),
		"raw": json.RawMessage(`{"a":1}`), "names": []string{"gift"}, "mixed": []any{"a", 2, 2.0},
		"rows": []map[string]any{{"cents": int32(5)}, nil}, "counts": map[string]int{"a": 1},
		"no names": []string{}, "nested": map[string]any{"cents": 5, "note": nil},
	}
	type receipt struct {
		ID     string `json:"receipt"`
		Amount any
		Lines  []*struct{ Extra map[int]any }
	}
	wantShownFormReplays(t, everything)
	wantShownFormReplays(t, receipt{"ch_1", 500, []*struct{ Extra map[int]any }{{map[int]any{3: int16(4)}}}})
	wantShownFormReplays(t, receipt{ID: strings.Repeat("longer than a listing returns ", 50), Amount: 1})
}

func TestResultMustHaveTheIntegersAndTimesOfTheSample(t *testing.T) {
	t.Parallel()
	type paid struct {
		Cents int
		Rate  float64
		At    time.Time
	}
	for _, c := range []codec.Codec{codec.MessagePack(), codec.JSON()} {
		wantVerdicts(t, unknownAmong(t, []paid{{900, 1.5, time.Now()}}, idem.WithCodec(c)), map[string]string{
			`{"Cents":500,"Rate":2,"At":"2027-01-05T09:00:00+01:00"}`: "",
			`{"Cents":5.00,"Rate":2,"At":"2027-01-05T09:00:00Z"}`:     "Cents must be an integer",
			`{"Cents":5e2,"Rate":2,"At":"2027-01-05T09:00:00Z"}`:      "Cents must be an integer",
			`{"Cents":500,"Rate":2,"At":"Tuesday"}`:                   "At isn't a time",
			`{"Cents":0,"Rate":0.0,"At":"0001-01-01T00:00:00Z"}`:      "empty result",
		})
	}
	wantVerdicts(t, unknownAmong(t, []map[string]any{{"cents": int8(1)}}), map[string]string{
		`{"cents":5}`: "", `{"cents":500}`: "doesn't fit the type int8", `{"Cents":5}`: `unexpected field "Cents"`,
	})
	wantVerdicts(t, unknownAmong(t, []uint64{1}), map[string]string{`18446744073709551615`: ""})
	wantVerdicts(t, unknownAmong(t, []string{"2027-01-05T09:00:00Z"}), map[string]string{`"Tuesday"`: ""})
}

func TestResultIsReplayedAsItWasEnteredEvenIfItDiffersFromTheSample(t *testing.T) {
	t.Parallel()
	type object = map[string]any
	for _, c := range []struct {
		sample, want any
		entered      admin.Finding
	}{
		{[]any{"a", 2}, []any{3, "b", 4}, found(t, `{"v":[3,"b",4]}`)},
		{object{"cents": 1, "note": ""}, object{"cents": 5}, found(t, `{"v":{"cents":5}}`)},
		{[]object{{"cents": 1}}, []any{"gift"}, found(t, `{"v":["gift"]}`).Unchecked()},
	} {
		d, s := memory(t)
		op := stores.Operation(t, "payments", d, idem.AtMostOnce)
		call := func(key string, err error) (object, error) {
			return idem.Execute(t.Context(), key, func(context.Context) (object, error) { return object{"v": c.sample}, err }, idem.On(op))
		}
		_, _ = call("paid", nil)
		_, _ = call("lost", context.DeadlineExceeded)

		lost := show(t, s, "lost")
		review, err := s.Review(t.Context(), &lost, c.entered, admin.Unattended)
		testenv.Must(t, errors.Join(err, s.Resolve(t.Context(), lost, review.Finding, why)))
		if got, err := call("lost", errDeclined); err != nil || !reflect.DeepEqual(got["v"], c.want) {
			t.Errorf("got %#v and %v, want %#v", got["v"], err, c.want)
		}
	}
}

func TestStepIsComparedWithOtherTenantsAndMayUseItsJSONNames(t *testing.T) {
	t.Parallel()
	type transfer struct {
		TransferID string `json:"transfer_id"` //nolint:tagliatelle // as many programs write it
		Cents      int    `json:"amount"`
	}
	d, s := memory(t)
	op := stores.Operation(t, "payments", d, idem.AtMostOnce)
	for tenant, err := range map[string]error{"bob": nil, "ann": context.DeadlineExceeded} {
		_ = idem.Do(t.Context(), "k", func(ctx context.Context) error {
			return testenv.ErrorOf(idem.Step(ctx, "pay", func(context.Context) (transfer, error) { return transfer{"tr_1", 900}, err }))
		}, idem.On(op), idem.WithScope("pay out"), idem.WithScope(tenant))
	}
	r, err := s.Show(t.Context(), admin.KeyOf(admin.Name{Operation: "payments", Scopes: []string{"pay out", "ann"}, Key: "k"}))
	testenv.Must(t, err)

	for result, want := range map[string]error{
		`{"TransferID":"tr_2","Cents":500}`: nil, `{"transfer_id":"tr_2","amount":500}`: nil,
		`{"TransferID":"tr_2","cnts":500}`: admin.ErrUnlike, `{"transfer_id":"tr_2","amount":5.5}`: admin.ErrUnlike,
		`{"transfer_id":"tr_2","value":500}`: nil, `{"transfer_id":"tr_2","amount":500,"fee":1}`: admin.ErrUnlike,
	} {
		f, err := admin.FoundStepSuccess("pay", []byte(result))
		testenv.Must(t, err)
		if _, err := s.ReviewStep(t.Context(), &r, f); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", result, err, want)
		}
	}
}

// The "typed copy" scenario in integration/compat stores the same bytes.
func TestStoredFormOfATypedCopyDoesNotChange(t *testing.T) {
	t.Parallel()
	const want = "010001046a736f6e000a81a563656e7473cd01f47b2263656e7473223a3530307dbcb1368c"
	d, s := memory(t)
	op := stores.Operation(t, "payments", d, idem.AtMostOnce)
	for key, err := range map[string]error{"paid": nil, "lost": context.DeadlineExceeded} {
		_, _ = idem.Execute(t.Context(), key, func(context.Context) (map[string]any, error) { return map[string]any{"cents": 1}, err }, idem.On(op))
	}
	lost := show(t, s, "lost")
	review, err := s.Review(t.Context(), &lost, found(t, `{"cents":500}`), admin.Unattended)
	testenv.Must(t, errors.Join(err, s.Resolve(t.Context(), lost, review.Finding, why)))
	stored, err := engine.Inspect(t.Context(), d, lost.Stored)
	if got := hex.EncodeToString(stored.Record.Outcome); err != nil || got != want {
		t.Errorf("got %s and %v, want %s", got, err, want)
	}
}

type extras struct {
	ID    string
	Meta  map[string]any
	Lines []any
	Fee   *int
}

func TestNumberNeedsASampleThatShowsItsType(t *testing.T) {
	t.Parallel()
	const unknown = "type of its numbers is unknown"
	wantVerdicts(t, unknownAmong(t, []extras{{ID: "ch_1", Lines: []any{}}}), map[string]string{
		`{"ID":"ch_2","Meta":{"cents":500}}`: unknown, `{"ID":"ch_2","Lines":[500]}`: unknown, `{"ID":"ch_2","Fee":5.5}`: unknown,
		`{"ID":"ch_2","Meta":{"note":"gift"},"Lines":["tea"]}`: "",
	})
}

func TestNumberKeepsItsTypeDespiteAnEmptierSampleOrAnOverride(t *testing.T) {
	t.Parallel()
	withOverride := found(t, `{"ID":"ch_3","Meta":{"cents":500,"note":"gift"}}`).Unchecked()
	for _, f := range []admin.Finding{found(t, `{"ID":"ch_3","Meta":{"cents":500}}`), withOverride} {
		synctest.Test(t, func(t *testing.T) {
			d, s := memory(t)
			op := stores.Operation(t, "payments", d, idem.AtMostOnce)
			call := func(key string, meta map[string]any, err error) (extras, error) {
				time.Sleep(time.Second)
				return idem.Execute(t.Context(), key, func(context.Context) (extras, error) { return extras{ID: key, Meta: meta}, err }, idem.On(op))
			}
			_, _ = call("older", map[string]any{"cents": 1}, nil)
			_, _ = call("newer", nil, nil)
			_, _ = call("lost", nil, context.DeadlineExceeded)

			lost := show(t, s, "lost")
			review, err := s.Review(t.Context(), &lost, f, admin.Unattended)
			testenv.Must(t, errors.Join(err, s.Resolve(t.Context(), lost, review.Finding, why)))
			if got, err := call("lost", nil, errDeclined); err != nil || got.Meta["cents"] != 500 {
				t.Errorf("got a %T and %v, want the int 500", got.Meta["cents"], err)
			}
		})
	}
}

func TestOverrideTakesItsTypesFromTheSampleThatHasANumber(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, s := memory(t)
		op := stores.Operation(t, "payments", d, idem.AtMostOnce)
		call := func(key string, result map[string]any, err error) (map[string]any, error) {
			time.Sleep(time.Second)
			return idem.Execute(t.Context(), key, func(context.Context) (map[string]any, error) { return result, err }, idem.On(op))
		}
		_, _ = call("older", map[string]any{"amount": 5}, nil)
		_, _ = call("newer", map[string]any{"ok": true}, nil)
		_, _ = call("lost", nil, context.DeadlineExceeded)

		lost := show(t, s, "lost")
		review, err := s.Review(t.Context(), &lost, found(t, `{"ok":true,"amount":7}`).Unchecked(), admin.Unattended)
		testenv.Must(t, errors.Join(err, s.Resolve(t.Context(), lost, review.Finding, why)))
		if got, err := call("lost", nil, errDeclined); err != nil || got["amount"] != 7 {
			t.Errorf("got a %T and %v, want the int 7", got["amount"], err)
		}
	})
}

func TestSampleWithTwoKeysOfOneJSONNameNeitherImposesAFalseTypeNorDropsAValue(t *testing.T) {
	t.Parallel()
	// The sample is a map with the keys 1 and "1", in that order.
	beside := func(first, second any) func(admin.Finding) error {
		stored := append(envelope.AppendHeader(nil, envelope.Value, "msgpack", "map[interface {}]interface {}", ""), msgpcode.FixedMapLow+2)
		for _, part := range []any{1, first, "1", second} {
			var err error
			stored, err = codec.MessagePack().Append(stored, &part)
			testenv.Must(t, err)
		}
		review := reviewerAmong(t, driver.Record{State: driver.StateCompleted, Outcome: envelope.Close(stored)})
		return func(f admin.Finding) error { return testenv.ErrorOf(review(f)) }
	}
	wantVerdicts(t, beside(nil, 2.5), map[string]string{`{"1":3.5}`: ""})
	wantVerdicts(t, beside([]map[string]any{{"cents": 1}}, "tea"), map[string]string{`{"1":"gift"}`: "doesn't fit the type"})
}
