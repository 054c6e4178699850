package call_test

import (
	"context"
	"encoding/json"
	"errors"
	"math/big"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/operations"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func formerly(request string) idem.ExecuteOption {
	return idem.WithFormerFingerprint(func() idem.ExecuteOption { return idem.WithFingerprint(request) })
}

func TestCallWaitsForARunWithAFormerFingerprint(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op, _ := reporting(t, 0, idem.WithWait(time.Minute))
		go func() {
			_ = idem.Do(t.Context(), "k", func(context.Context) error {
				time.Sleep(time.Second)
				return nil
			}, idem.On(op), idem.WithFingerprint("old"))
		}()
		synctest.Wait()

		if err := idem.Do(t.Context(), "k", endsWith(errDeclined), idem.On(op), idem.WithFingerprint("new"), formerly("old")); err != nil {
			t.Errorf("got %v, want the success of the first call", err)
		}
	})
}

func TestStepWithAFormerFingerprintIsNotRepeated(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op, _ := reporting(t, 0)
		var step charge
		pay := func(end error, opts ...idem.ExecuteOption) error {
			return idem.Do(t.Context(), "k", func(ctx context.Context) error {
				_, err := idem.Step(ctx, "charge", step.Run)
				return errors.Join(err, end)
			}, append(opts, idem.On(op))...)
		}
		_ = pay(context.DeadlineExceeded, idem.WithFingerprint("old"))
		time.Sleep(2 * driver.FenceMemory)

		err := pay(nil, idem.WithFingerprint("new"), formerly("old"))
		if got := step.Runs.Load(); err != nil || got != 1 {
			t.Errorf("got %d charges and %v, want 1 and no error", got, err)
		}
	})
}

func TestFormerFingerprintIsOnlyComputedForAMismatch(t *testing.T) {
	t.Parallel()
	op, _ := reporting(t, 0)
	invalid := idem.WithFormerFingerprint(func() idem.ExecuteOption { return idem.WithWait(0) })
	for range 2 {
		testenv.Must(t, idem.Do(t.Context(), "k", endsWith(nil), idem.On(op), idem.WithFingerprint(5), invalid))
	}
	wantError(t, idem.Do(t.Context(), "k", endsWith(nil), idem.On(op), idem.WithFingerprint(900), invalid), idem.ErrConfig)
	wantError(t, idem.Do(t.Context(), "k", endsWith(nil), idem.On(op), idem.WithFormerFingerprint(nil)), idem.ErrConfig)
}

func TestRecordWithTheFingerprintOfPlainJSONStillMatches(t *testing.T) {
	t.Parallel()
	op, _ := reporting(t, 0)
	stored := json.RawMessage(`{"amount": {}, "at": "1970-01-01T01:00:00+01:00"}`)
	testenv.Must(t, idem.Do(t.Context(), "k", endsWith(nil), idem.On(op), idem.WithFingerprint(stored)))

	request := map[string]any{"amount": *big.NewInt(5), "at": time.Unix(0, 0).In(time.FixedZone("CET", 3600))}
	if err := idem.Do(t.Context(), "k", endsWith(errDeclined), idem.On(op), idem.WithFingerprint(request)); err != nil {
		t.Errorf("got %v, want the stored success", err)
	}
}

func TestUnexportedFieldOfTheRequestIsReportedOnceAndRefusedIfSet(t *testing.T) {
	t.Parallel()
	type request struct {
		Cents int
		trace string
	}
	op, reports := reporting(t, idem.NoticeIgnoredField)
	for range 2 {
		testenv.Must(t, idem.Do(t.Context(), "k", endsWith(nil), idem.On(op), idem.WithFingerprint(request{Cents: 5})))
	}
	if err := idem.Do(t.Context(), "k", endsWith(nil), idem.On(op), idem.WithFingerprint(request{5, "a"})); !errors.Is(err, idem.ErrConfig) {
		t.Errorf("got %v, want ErrConfig", err)
	}
	if got := *reports; len(got) != 1 || !strings.Contains(got[0], "request.trace") {
		t.Errorf("got %q, want one report of request.trace", got)
	}
}

func TestResultThatLosesAFieldIsReportedOnce(t *testing.T) {
	t.Parallel()
	type line struct {
		Item  string
		cents int
	}
	type bill struct{ Lines []line }
	op, reports := reporting(t, idem.NoticeIgnoredField)
	for cents, key := range []string{"nothing lost", "lost", "lost again"} {
		_, err := idem.Execute(t.Context(), key, func(context.Context) (bill, error) { return bill{[]line{{"book", cents}}}, nil }, idem.On(op))
		if want := min(cents, 1); err != nil || len(*reports) != want {
			t.Fatalf("%s: got %q and %v, want %d reports and no error", key, *reports, err, want)
		}
	}
	if got, want := (*reports)[0], "bill.Lines[].cents"; !strings.Contains(got, want) {
		t.Errorf("got %q, want a report of %s", got, want)
	}
}

func TestUnsetIDIsNoKey(t *testing.T) {
	t.Parallel()
	const nilUUID = "00000000-0000-0000-0000-000000000000"
	op, _ := reporting(t, 0)
	pay, err := idem.Wrap(op, "pay", idem.KeyOf(func(id string) string { return id }), func(context.Context, string) (int, error) { return 1, nil })
	testenv.Must(t, err)

	for _, id := range []string{nilUUID, "urn:uuid:" + nilUUID, "{" + nilUUID + "}", strings.Repeat("0", 26), strings.Repeat("0", 24)} {
		_, err := pay(t.Context(), id)
		wantError(t, err, idem.ErrInvalidKey)
	}
	for _, id := range []string{"0", "00000000", nilUUID[:35] + "1"} {
		if _, err := pay(t.Context(), id); err != nil {
			t.Errorf("%q: got %v, want no error", id, err)
		}
	}
}

func TestRequestWithOnlyEmptyListedFieldsIsCompared(t *testing.T) {
	t.Parallel()
	type refund struct {
		Cents int `json:"cents,omitempty"`
	}
	op := operations.MemoryOperation(t, idem.AtLeastOnce)
	send := func(r refund) error {
		return idem.Do(t.Context(), "k", func(context.Context) error { return nil }, idem.On(op), idem.WithFingerprint(r, "cents"))
	}
	testenv.Must(t, send(refund{}))
	testenv.Must(t, send(refund{}))
	operations.WantError(t, send(refund{Cents: 5}), idem.ErrMismatch)
}

// lazyMessage has a JSON member and a method that are both named Payload.
type lazyMessage struct {
	Decoded string `json:"Payload,omitempty"` //nolint:tagliatelle // it must match the method
	raw     string
}

func (m lazyMessage) Payload() []byte { return []byte(m.raw) }

func TestPayloadMethodIsComparedIfJSONOmitsItsNamesake(t *testing.T) {
	t.Parallel()
	handle, err := idem.Wrap(operations.MemoryOperation(t, idem.AtLeastOnce), "handle",
		func(lazyMessage) (string, error) { return "k", nil },
		func(context.Context, lazyMessage) (int, error) { return 1, nil }, idem.WithInputFingerprint("Payload"))
	testenv.Must(t, err)
	testenv.Must(t, testenv.ErrorOf(handle(t.Context(), lazyMessage{raw: "5"})))
	operations.WantError(t, testenv.ErrorOf(handle(t.Context(), lazyMessage{raw: "900"})), idem.ErrMismatch)
}

func TestPayloadMethodIsIgnoredIfJSONHasItsNamesake(t *testing.T) {
	t.Parallel()
	handle, err := idem.Wrap(operations.MemoryOperation(t, idem.AtLeastOnce), "handle",
		func(lazyMessage) (string, error) { return "k", nil },
		func(context.Context, lazyMessage) (int, error) { return 1, nil }, idem.WithInputFingerprint("Payload"))
	testenv.Must(t, err)
	testenv.Must(t, testenv.ErrorOf(handle(t.Context(), lazyMessage{Decoded: "5"})))
	operations.WantError(t, testenv.ErrorOf(handle(t.Context(), lazyMessage{Decoded: "900"})), idem.ErrMismatch)
}

func TestEmptyPayloadFieldIsComparedIfThereIsNoSuchMethod(t *testing.T) {
	t.Parallel()
	type event struct {
		Payload string `json:"Payload,omitempty"` //nolint:tagliatelle // the name that a method could have
	}
	handle, err := idem.Wrap(operations.MemoryOperation(t, idem.AtLeastOnce), "handle",
		func(event) (string, error) { return "k", nil },
		func(context.Context, event) (int, error) { return 1, nil }, idem.WithInputFingerprint("Payload"))
	testenv.Must(t, err)
	testenv.Must(t, testenv.ErrorOf(handle(t.Context(), event{})))
	operations.WantError(t, testenv.ErrorOf(handle(t.Context(), event{"900"})), idem.ErrMismatch)
}

// rawMessage has both of the methods that can stand for a message's body.
type rawMessage struct {
	Subject       string `json:"subject,omitempty"`
	data, payload string
}

func (m rawMessage) Data() []byte    { return []byte(m.data) }
func (m rawMessage) Payload() []byte { return []byte(m.payload) }

func TestOnlyTheMethodThatIsListedAloneIsCompared(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		fields []string
		second rawMessage
		want   error
	}{
		"Data differs":           {[]string{"Data"}, rawMessage{data: "900"}, idem.ErrMismatch},
		"Payload isn't listed":   {[]string{"Data"}, rawMessage{payload: "900"}, nil},
		"Data isn't listed":      {[]string{"Payload"}, rawMessage{data: "900"}, nil},
		"only a field is listed": {[]string{"subject"}, rawMessage{payload: "900"}, nil},
	} {
		handle, err := idem.Wrap(memoryOperation(t, idem.AtLeastOnce), "handle", func(rawMessage) (string, error) { return "k", nil },
			func(context.Context, rawMessage) (int, error) { return 1, nil }, idem.WithInputFingerprint(row.fields...))
		testenv.Must(t, err)
		testenv.Must(t, testenv.ErrorOf(handle(t.Context(), rawMessage{})))
		if _, err := handle(t.Context(), row.second); !errors.Is(err, row.want) {
			t.Errorf("%s: got %v, want %v", name, err, row.want)
		}
	}
}

func TestMethodCannotBeListedWithOtherFields(t *testing.T) {
	t.Parallel()
	_, err := idem.Wrap(memoryOperation(t, idem.AtLeastOnce), "handle", func(rawMessage) (string, error) { return "k", nil },
		func(context.Context, rawMessage) (int, error) { return 1, nil }, idem.WithInputFingerprint("Data", "Payload"))
	wantError(t, err, idem.ErrConfig)
}

func TestDataFieldIsComparedIfThereIsNoSuchMethod(t *testing.T) {
	t.Parallel()
	type event struct {
		Data string `json:"Data,omitempty"` //nolint:tagliatelle // it must be the name of the method
	}
	handle, err := idem.Wrap(memoryOperation(t, idem.AtLeastOnce), "handle", func(event) (string, error) { return "k", nil },
		func(context.Context, event) (int, error) { return 1, nil }, idem.WithInputFingerprint("Data"))
	testenv.Must(t, err)
	testenv.Must(t, testenv.ErrorOf(handle(t.Context(), event{})))
	wantError(t, testenv.ErrorOf(handle(t.Context(), event{Data: "900"})), idem.ErrMismatch)
}

func TestMismatchIsNotDescribedAsAStoredOutcome(t *testing.T) {
	t.Parallel()
	op, pay := memoryOperation(t, idem.AtLeastOnce), new(charge)
	testenv.Must(t, testenv.ErrorOf(idem.Execute(t.Context(), "k", pay.Run, idem.On(op), idem.WithFingerprint(500))))
	res, err := idem.ExecuteResult(t.Context(), "k", pay.Run, idem.On(op), idem.WithFingerprint(900))
	if !errors.Is(err, idem.ErrMismatch) || res.Recorded || res.Replayed {
		t.Errorf("got %+v, %v, want ErrMismatch and no outcome", res.Info, err)
	}
}

func TestRetryWithAFormerFingerprintLearnsWhoHasItsKey(t *testing.T) {
	t.Parallel()
	store, old := stores.Memory(t), idem.WithFingerprint("$5")
	oldVersion := operationOn(t, store, idem.AtLeastOnce, idem.WithOwner(func(context.Context) string { return "web-1" }))
	newVersion := operationOn(t, store, idem.AtLeastOnce)
	request := t.Context()
	testenv.Must(t, idem.Do(request, "pay-42", func(context.Context) error {
		wasOld := idem.WithFormerFingerprint(func() idem.ExecuteOption { return old })
		err := idem.Do(request, "pay-42", nothing, idem.On(newVersion), idem.WithFingerprint(500), wasOld)
		if e := idemError(t, err, idem.ErrInProgress); e.Owner != "web-1" {
			t.Errorf("got %v, want the owner web-1", e)
		}
		return nil
	}, idem.On(oldVersion), old))
}

func TestUnfinishedCallKeepsItsStepsWhenASecretIsAddedEvenIfItModifiesItsRequest(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	var pay charge
	run := func(failure error, opts ...idem.OperationOption) error {
		request := &receipt{Amount: 500}
		return idem.Do(t.Context(), "pay-42", func(ctx context.Context) error {
			request.ID = "draft"
			return errors.Join(testenv.ErrorOf(idem.Step(ctx, "charge", pay.Run)), failure)
		}, idem.On(operationOn(t, store, idem.AtLeastOnce, opts...)), idem.WithFingerprint(request))
	}
	_ = run(context.DeadlineExceeded)
	if err := run(nil, withSecret); err != nil || pay.Runs.Load() != 1 {
		t.Errorf("got %v after %d charges, want nil after 1", err, pay.Runs.Load())
	}
}
