package tests_test

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

type (
	declinedError struct {
		Code  string `json:"decline_code"` //nolint:tagliatelle // the name must differ by more than its case
		Final bool
		Limit *spendingLimit
	}
	spendingLimit struct {
		Cents int
		Until time.Time
	}
	codeError   string
	frozenError struct{}
	sealedError struct{ code string }
)

func (e *declinedError) Error() string { return "declined: " + e.Code }
func (e codeError) Error() string      { return string(e) }
func (frozenError) Error() string      { return "frozen" }
func (e *sealedError) Error() string   { return e.code }

func (e *sealedError) MarshalBinary() ([]byte, error) { return []byte(e.code), nil }

func (e *sealedError) UnmarshalBinary(data []byte) error {
	e.code = string(data)
	return nil
}

var errClosed = errors.New("closed")

type gobCodec struct{}

func (gobCodec) Name() string { return "gob" }
func (gobCodec) Decode(data []byte, v any) error {
	return gob.NewDecoder(bytes.NewReader(data)).Decode(v)
}

func (gobCodec) Append(dst []byte, v any) ([]byte, error) {
	b := bytes.NewBuffer(dst)
	err := gob.NewEncoder(b).Encode(v)
	return b.Bytes(), err
}

// decliner is a service whose key "k" timed out at the bank, either in its step "pay" or outside of steps.
type decliner struct {
	t        *testing.T
	store    *admin.Store
	op       *idem.Operation
	hasStep  bool
	payments int
}

func newDecliner(t *testing.T, hasStep bool, opts ...idem.OperationOption) *decliner {
	t.Helper()
	d, s := memory(t)
	opts = append(opts, idem.ReplayableSentinel("closed", errClosed), idem.Replayable[*declinedError]("declined"),
		idem.Replayable[codeError]("code"), idem.Replayable[frozenError]("frozen"), idem.Replayable[*sealedError]("sealed"))
	service := &decliner{t: t, store: s, op: stores.Operation(t, "payments", d, idem.AtMostOnce, opts...), hasStep: hasStep}
	_ = service.call("k", context.DeadlineExceeded)
	return service
}

func (d *decliner) call(key string, answer error) error {
	pay := func(context.Context) (bool, error) {
		d.payments++
		return false, answer
	}
	return idem.Do(d.t.Context(), key, func(ctx context.Context) error {
		if d.hasStep {
			return testenv.ErrorOf(idem.Step(ctx, "pay", pay))
		}
		return testenv.ErrorOf(pay(ctx))
	}, idem.On(d.op))
}

// record reviews a decline for "k", and records it unless that's refused.
func (d *decliner) record(name, fields string) (warnings string, _ error) {
	ctx := d.t.Context()
	decline, err := admin.NewDecline(name, "no", []byte(fields))
	if err != nil {
		return "", err
	}
	r := show(d.t, d.store, "k")
	if !d.hasStep {
		review, err := d.store.Review(ctx, &r, decline.OfCall(), admin.Attended)
		if err != nil {
			return "", err
		}
		return review.AllWarnings(), d.store.Correct(ctx, r, review.Finding, why)
	}

	finding := decline.OfStep("pay")
	finding.Replace = true
	review, err := d.store.ReviewStep(ctx, &r, finding)
	if err != nil {
		return "", err
	}
	testenv.Must(d.t, d.store.ResolveStep(ctx, r, review.Finding, why))
	return review.AllWarnings(), d.store.Resolve(ctx, show(d.t, d.store, "k"), admin.FoundSettled(), why)
}

func TestRecordedDeclineIsReplayedAsItsRegisteredError(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, fields string
		want         error
	}{
		{"closed", "", errClosed},
		{"frozen", "", frozenError{}},
		{"code", `"expired"`, codeError("expired")},
		{"sealed", `"ZXhwaXJlZA=="`, &sealedError{"expired"}},
		{"declined", `{"decline_code":"expired","Final":false}`, &declinedError{Code: "expired"}},
		{"declined", `{"Code":"limit","Final":true,"Limit":{"Cents":5,"Until":"0001-01-01T00:00:00Z"}}`, &declinedError{"limit", true, &spendingLimit{Cents: 5}}},
	} {
		for _, format := range []codec.Codec{codec.MessagePack(), codec.JSON(), gobCodec{}} {
			for _, hasStep := range []bool{false, true} {
				service := newDecliner(t, hasStep, idem.WithCodec(format))
				testenv.Must(t, testenv.ErrorOf(service.record(c.name, c.fields)))
				if !hasStep && !show(t, service.store, "k").ByOperator {
					t.Errorf("%s isn't shown as an operator's", c.name)
				}

				err := service.call("k", nil)
				replayed, ok := errors.AsType[*idem.ReplayedError](err)
				if !ok || !reflect.DeepEqual(any(replayed.Err), any(c.want)) || service.payments != 1 {
					t.Errorf("%s %s, %s, step %v: got %#v after %d payments, want %#v", c.name, c.fields, format.Name(), hasStep, err, service.payments, c.want)
				}
			}
		}
	}
}

func TestUnreadableDeclineStopsTheCallUntilItIsCorrected(t *testing.T) {
	t.Parallel()
	for _, wrong := range [][2]string{
		{"decline", ""},
		{"declined", ""},
		{"declined", `{}`},
		{"declined", `{"Code":"expired"}`},
		{"declined", `{"Code":"expired","Finale":true}`},
		{"declined", `{"Code":7,"Final":true}`},
		{"declined", `{"Code":"limit","Final":true,"Limit":{"Until":"2027-01-01T00:00:00Z"}}`},
		{"closed", `{"Code":"expired"}`},
		{"code", ""},
		{"sealed", ""},
		{"sealed", `{}`},
	} {
		for hasStep, want := range map[bool]error{false: idem.ErrUnreadable, true: idem.ErrOutcomeUnknown} {
			service := newDecliner(t, hasStep)
			if warnings, err := service.record(wrong[0], wrong[1]); err != nil || !strings.Contains(warnings, "No other failure") {
				t.Errorf("%q: got %q and %v, want only a warning", wrong, warnings, err)
			}
			if err := service.call("k", nil); !errors.Is(err, want) {
				t.Errorf("%q, step %v: got %v, want %v", wrong, hasStep, err, want)
			}

			testenv.Must(t, testenv.ErrorOf(service.record("closed", "")))
			if err := service.call("k", nil); !errors.Is(err, errClosed) || service.payments != 1 {
				t.Errorf("%q, step %v: got %v after the correction and %d payments", wrong, hasStep, err, service.payments)
			}
		}
	}
}

func TestDeclineMustResembleOthersWithItsName(t *testing.T) {
	t.Parallel()
	for entered, want := range map[[2]string]error{
		{"closed", ""}: nil,
		{"frozen", ""}: nil,
		{"declined", `{"Code":"expired","Final":false}`}: nil,

		{"declined", ""}: admin.ErrNeedsFields,
		{"declined", `{"Cod":"expired","Final":false}`}:   admin.ErrUnlike,
		{"closed", `{"Code":"expired"}`}:                  admin.ErrDoubtful,
		{"declined", `{"Code":"a","Code":"b"}`}:           admin.ErrRepeatedField,
		{"declined", `{"Code":"a","code":"b","Final":1}`}: admin.ErrRepeatedField,
	} {
		for _, hasStep := range []bool{false, true} {
			service := newDecliner(t, hasStep)
			for _, err := range []error{errClosed, frozenError{}, &declinedError{Code: "stolen", Final: true}} {
				_ = service.call(err.Error(), err)
			}
			if warnings, err := service.record(entered[0], entered[1]); !errors.Is(err, want) || warnings != "" {
				t.Errorf("%q, step %v: got %q and %v, want %v", entered, hasStep, warnings, err, want)
			}
		}
	}
}

func TestDeclinesFieldsAreNotStoredInPlaintextWithoutAnOverride(t *testing.T) {
	t.Parallel()
	service := newDecliner(t, false, encrypted(t))
	_ = service.call("other", errClosed)
	testenv.WantMessage(t, testenv.ErrorOf(service.record("code", `"stolen"`)), "unencrypted")
	testenv.Must(t, testenv.ErrorOf(service.record("closed", "")))
}

// The fixtures in integration/compat have these bytes.
func TestDeclineIsStoredInTheFormThatEarlierReleasesWereTestedWith(t *testing.T) {
	t.Parallel()
	for entered, want := range map[[2]string]string{{"closed", ""}: "\x01 \x00\x06closed\x00", {"code", `"x"`}: "\x01 \x03\"x\""} {
		d, s := memory(t)
		run(t, stores.Operation(t, "payments", d, idem.AtMostOnce), "k", context.DeadlineExceeded)
		decline, err := admin.NewDecline(entered[0], "no", []byte(entered[1]))
		testenv.Must(t, errors.Join(err, s.Resolve(t.Context(), show(t, s, "k"), decline.OfCall(), why)))

		header := envelope.AppendHeader(nil, envelope.Failure, "json", entered[0], "no")
		if got := storedOutcome(t, d, keyIn("payments", "k")); !bytes.Equal(got, envelope.Close(append(header, want...))) {
			t.Errorf("%q: got %q, want the payload %q", entered, got, want)
		}
	}
}
