package tests_test

import (
	"context"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

type receipt struct {
	ID    string
	Cents int64
	Body  []byte
	Paid  time.Time
	Lines map[int]float64
	Note  *string
}

func returns[T any](v T) func(context.Context) (T, error) {
	return func(context.Context) (T, error) { return v, nil }
}

func TestCommitWithoutAResultIsNotShownAsASuccess(t *testing.T) {
	t.Parallel()
	d, s := memory(t)
	p := claim(t, d, "k", driver.ClaimParams{Lease: time.Hour, OnLapse: driver.TakeOver, Guarantee: driver.AtLeastOnce})
	_, err := d.Complete(t.Context(), driver.CompleteParams{
		Key: p.Key, Token: p.Token, To: driver.StateCompleted, Outcome: new(outcome.Format).OnlyCommitted(p.Key), Retention: time.Hour, Format: 1,
	})
	testenv.Must(t, err)

	if r := show(t, s, "k"); r.Status != admin.Completed || !strings.Contains(r.Outcome.Problem, "committed its transaction") {
		t.Errorf("got the status %q and the note %q", r.Status, r.Outcome.Problem)
	}
}

func TestResultThatLacksAFieldIsShownWithANote(t *testing.T) {
	t.Parallel()
	type price struct {
		Currency string
		cents    int
	}
	d, s := memory(t)
	_, err := idem.Execute(t.Context(), "k", returns(price{"EUR", 4000}), idem.On(stores.Operation(t, "payments", d, idem.AtLeastOnce)))
	testenv.Must(t, err)

	if o := show(t, s, "k").Outcome; string(o.Result) != `{"Currency":"EUR"}` || !strings.Contains(o.Problem, "price.cents") {
		t.Errorf("got the result %s and the note %q, want the copy and its missing field", o.Result, o.Problem)
	}
}

func TestResultIsShownAsJSON(t *testing.T) {
	t.Parallel()
	paid := time.Date(2026, 3, 1, 9, 0, 0, 0, time.FixedZone("CET", 3600))
	full := receipt{ID: "<r-1>", Cents: math.MinInt64, Body: []byte(`{"id":1}`), Paid: paid, Lines: map[int]float64{7: 0.5}}
	const fullJSON = `{"ID":"<r-1>","Cents":-9223372036854775808,"Body":"eyJpZCI6MX0=","Paid":"2026-03-01T09:00:00+01:00","Lines":{"7":0.5},"Note":null}`
	d, s := memory(t)
	for name, c := range map[string]codec.Codec{"msgpack": codec.MessagePack(), "json": codec.JSON()} {
		op := stores.Operation(t, "payments", d, idem.AtLeastOnce, idem.WithCodec(c))
		_, err := idem.Execute(t.Context(), name, returns(full), idem.On(op))
		testenv.Must(t, err)
		r := show(t, s, name)
		o, result := r.Outcome, strings.NewReplacer(`\u003c`, "<", `\u003e`, ">").Replace(string(r.Outcome.Result))
		if r.Status != admin.Succeeded || result != fullJSON || o.Problem != "" || !strings.HasSuffix(o.Type, "tests_test.receipt") {
			t.Errorf("%s: %+v, %s", name, o, result)
		}
		if texts := r.Outcome.Texts; name == "msgpack" && (len(texts) != 1 || texts[0] != admin.Text{Field: "Body", Text: `{"id":1}`}) {
			t.Errorf("%+v", texts)
		}
	}
	raw := stores.Operation(t, "payments", d, idem.AtLeastOnce, idem.WithCodec(codec.Raw()))
	_, err := idem.Execute(t.Context(), "raw", returns("héllo"), idem.On(raw))
	testenv.Must(t, err)
	if o := show(t, s, "raw").Outcome; string(o.Result) != `"héllo"` {
		t.Errorf("%+v", o)
	}
	run(t, stores.Operation(t, "payments", d, idem.AtLeastOnce), "declined", errDeclined)
	if r := show(t, s, "declined"); r.Status != admin.Failed || r.Outcome.Failure != "card declined" || r.Outcome.Result != nil {
		t.Errorf("%+v", r.Outcome)
	}
}

// secret is a transform that stands in for encryption.
type secret struct{}

func (secret) Name() string                               { return "secret" }
func (secret) Seal(dst, plain, _ []byte) ([]byte, error)  { return append(dst, plain...), nil }
func (secret) Open(dst, stored, _ []byte) ([]byte, error) { return append(dst, stored...), nil }

// private is a codec that only its program knows.
type private struct{ codec.Codec }

func (private) Name() string { return "private" }

func TestOutcomeThatCannotBeShownSaysWhy(t *testing.T) {
	t.Parallel()
	d, s := memory(t)
	for says, o := range map[string]idem.OperationOption{
		"outcome is encrypted or compressed (secret)": idem.WithTransforms(secret{}),
		`the "private" codec`:                         idem.WithCodec(private{codec.JSON()}),
		"it was too large":                            idem.WithMaxResultSize(1),
		"may have reported a failure":                 idem.WithMaxResultSize(1),
		"":                                            idem.WithoutErrorText(),
	} {
		op := stores.Operation(t, "payments", d, idem.AtLeastOnce, o)
		_, err := idem.Execute(t.Context(), says+"!", returns("long enough"), idem.On(op))
		testenv.Must(t, err)
		if o := show(t, s, says+"!").Outcome; !strings.Contains(o.Problem, says) || (o.Result == nil) != (says != "") {
			t.Errorf("%+v does not say %q", o, says)
		}
	}
	op := stores.Operation(t, "payments", d, idem.AtLeastOnce, idem.WithoutErrorText())
	run(t, op, "declined", errDeclined)
	if o := show(t, s, "declined").Outcome; !strings.Contains(o.Problem, "was not stored") {
		t.Errorf("%+v", o)
	}
}
