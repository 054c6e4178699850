package recipes_test

// This file follows the advice that changes a stored type, or the way in which it's encoded.

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/shopspring/decimal"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/codec/aead"
	"github.com/idem-go/idem/codec/protobuf"
	"github.com/idem-go/idem/codec/zstd"
	"github.com/idem-go/idem/internal/testenv"
)

// returning is a version whose function and payment step both return the provider's response as a
// T.
func returning[T any](idOf func(T) string, opts ...idem.OperationOption) version {
	return func(p *process) endpoint {
		orders := p.ordersOp(opts...)
		return func(ctx context.Context, order string) (string, error) {
			pay := func(ctx context.Context) (response T, err error) {
				id, err := p.bank.pay(stepKey(ctx), order)
				if err != nil {
					return response, err
				}
				err = json.Unmarshal(fmt.Appendf(nil, `{"id":%q,"amount":"9.50"}`, id), &response)
				return response, err
			}
			response, err := idem.Execute(ctx, order, func(ctx context.Context) (T, error) { return fulfillWith(ctx, p, order, pay) }, idem.On(orders))
			return idOf(response), err
		}
	}
}

// replacing gives T a fixed name, followed by the name that Old is stored under.
func replacing[Old, T any]() idem.OperationOption {
	old := reflect.TypeFor[Old]()
	return idem.WithTypeName[T]("payment", old.PkgPath()+"."+old.Name())
}

func TestCompatibleTypeReadsEveryEarlierResult(t *testing.T) {
	t.Parallel()
	type (
		original struct{ ID, Amount string }
		moved    original
		longer   struct{ ID, Amount, Currency string }
		shorter  struct{ ID string }
		renamed  struct {
			Payment string `json:"id" msgpack:"Payment,alias:ID"`
			Amount  string
		}
		precise struct {
			ID     string
			Amount decimal.Decimal
		}
	)
	old := returning(func(r original) string { return r.ID })

	expectNoHarm(t, map[string]deployment{
		"a renamed type":  {old, returning(func(r moved) string { return r.ID }, replacing[original, moved]())},
		"a new field":     {old, returning(func(r longer) string { return r.ID }, replacing[original, longer]())},
		"a removed field": {old, returning(func(r shorter) string { return r.ID }, replacing[original, shorter]())},
		"a renamed field": {old, returning(func(r renamed) string { return r.Payment }, replacing[original, renamed]())},
		"a decimal":       {old, returning(func(r precise) string { return r.ID }, replacing[original, precise]())},
	})
}

func TestNewEncodingReadsEveryEarlierResult(t *testing.T) {
	t.Parallel()
	older := aead.Key{ID: "older", Secret: bytes.Repeat([]byte{1}, 32)}
	newer := aead.Key{ID: "newer", Secret: bytes.Repeat([]byte{2}, 32)}
	encrypting := func(first aead.Key, others ...aead.Key) version {
		return configuredWith(idem.WithTransforms(must(zstd.New()), must(aead.New(first, others...))))
	}

	expectNoHarm(t, map[string]deployment{
		"another codec":    {configuredWith(), configuredWith(idem.WithCodec(codec.JSON()))},
		"encryption":       {configuredWith(), encrypting(older)},
		"a rotated key":    {encrypting(older, newer), encrypting(newer, older)},
		"WithoutErrorText": {configuredWith(), configuredWith(idem.WithoutErrorText())},
	})
}

// sdkPayment keeps the response body in an unexported field, as the structs of generated SDKs do.
type sdkPayment struct {
	ID     string               `json:"id"`
	Amount string               `json:"amount"`
	JSON   struct{ raw string } `json:"-"`
}

func (p sdkPayment) RawJSON() string { return p.JSON.raw }

func (p *sdkPayment) UnmarshalJSON(body []byte) error {
	type fields sdkPayment
	p.JSON.raw = string(body)
	return json.Unmarshal(body, (*fields)(p))
}

// wrappedPayment is the guide's wrapper.
type wrappedPayment struct{ sdkPayment }

func (p wrappedPayment) MarshalBinary() ([]byte, error)     { return []byte(p.RawJSON()), nil }
func (p *wrappedPayment) UnmarshalBinary(body []byte) error { return p.UnmarshalJSON(body) }

// idFromBody stands for an accessor that needs the body.
func (p wrappedPayment) idFromBody() string {
	var parsed sdkPayment
	if err := json.Unmarshal([]byte(p.RawJSON()), &parsed); err != nil {
		return ""
	}
	return parsed.ID
}

type copiedPayment struct{ ID string }

func TestSDKResultCanBeWrappedOrCopiedOnlyForNewOrders(t *testing.T) {
	t.Parallel()
	old := returning(func(p sdkPayment) string { return p.ID }, idem.WithUncheckedType[sdkPayment]())
	wrapped := returning(wrappedPayment.idFromBody)
	copied := returning(func(p copiedPayment) string { return p.ID })

	stranded := harm{"ErrUnreadable": "paid saga-paid saga-unbooked", "never booked": "saga-unbooked"}
	expectHarm(t, stranded, stranded, map[string]deployment{
		"wrapped":                    {old, wrapped},
		"wrapped under its old name": {old, returning(wrappedPayment.idFromBody, replacing[sdkPayment, wrappedPayment]())},
		"copied":                     {old, copied},
	})
	expectNoHarm(t, map[string]deployment{
		"wrapped from the start": {wrapped, wrapped},
		"wrapped for new orders": onlyForNewOrders(old, wrapped),
		"copied for new orders":  onlyForNewOrders(old, copied),
	})
}

// startReceiptJob registers a job that sends a receipt for its input.
func startReceiptJob[In any](p *process, jobs *idem.Operation, idOf func(In) string) func(context.Context, In) error {
	send := func(ctx context.Context, in In) error { return testenv.ErrorOf(p.bank.pay(stepKey(ctx), idOf(in))) }
	return must(idem.Later(jobs, "receipt", idem.KeyOf(idOf), send, idem.WithUniqueKeys(), idem.WithoutFingerprint()))
}

func TestWaitingJobNeedsAHandlerWithItsOldInputType(t *testing.T) {
	t.Parallel()
	soonAndDaysLater(t, func(t *testing.T, s *shop, pause time.Duration) {
		t.Helper()
		p := s.start()
		old := p.op("jobs", idem.AtLeastOnce, idem.WithUncheckedType[sdkPayment]())
		enqueue := startReceiptJob(p, old, func(p sdkPayment) string { return p.ID })
		s.bank.next(lostRequest)
		testenv.Must(t, enqueue(p.ctx, sdkPayment{ID: "p1"}))
		p.settle(old)
		s.passAndPurge(pause)

		current := p.op("jobs", idem.AtLeastOnce)
		startReceiptJob(p, current, wrappedPayment.idFromBody)
		p.resume(time.Hour, 1, current)
		expect(t, "receipts after the input was wrapped", s.bank.charges(), "")

		p.resume(time.Hour, 1, old)
		expect(t, "receipts once the old handler is back", s.bank.charges(), "p1")
	})
}

func TestDeclineIsRecognizedOnlyIfItWasRegisteredWhenItWasStored(t *testing.T) {
	t.Parallel()
	registeredAs := func(opts ...idem.OperationOption) version {
		opts = append(opts, idem.WithRetention(30*day))
		return func(p *process) endpoint { return executeOn(p.op("orders", idem.AtLeastOnce, opts...), p.fulfill) }
	}
	unrecognized := harm{"unrecognized failure": "declined"}
	expectHarm(t, unrecognized, unrecognized, map[string]deployment{
		"another error replaces the SDK's": {registeredAs(idem.ReplayableSentinel("sdk", errDeclined)), executing()},
	})
}

func TestSkippingAFieldStrandsAWaitingJobOnlyIfItHadAStoredValue(t *testing.T) {
	t.Parallel()
	type note struct{ Text string }
	type input struct {
		ID   string
		Note note `json:"-"`
	}
	type tagged struct {
		ID   string
		Note note `json:"-" msgpack:"-"`
	}
	soonAndDaysLater(t, func(t *testing.T, s *shop, pause time.Duration) {
		t.Helper()
		p := s.start()
		old := p.op("jobs", idem.AtLeastOnce)
		enqueue := startReceiptJob(p, old, func(in input) string { return in.ID })
		s.bank.next(lostRequest, lostRequest)
		testenv.Must(t, enqueue(p.ctx, input{ID: "empty"}))
		testenv.Must(t, enqueue(p.ctx, input{ID: "filled", Note: note{Text: "for Ann"}}))
		p.settle(old)
		s.passAndPurge(pause)

		current := p.op("jobs", idem.AtLeastOnce, replacing[input, tagged]())
		startReceiptJob(p, current, func(in tagged) string { return in.ID })
		p.resume(time.Hour, 1, current)
		expect(t, "receipts", s.bank.charges(), "empty")
	})
}

func TestProtobufCodecReadsAMessageThatTheDefaultCodecStored(t *testing.T) {
	t.Parallel()
	soonAndDaysLater(t, func(t *testing.T, s *shop, pause time.Duration) {
		t.Helper()
		p := s.start()
		payOn := func(orders *idem.Operation) endpoint {
			return func(ctx context.Context, order string) (string, error) {
				id, err := idem.Execute(ctx, order, func(ctx context.Context) (*wrapperspb.StringValue, error) {
					id, err := p.fulfill(ctx, order)
					return wrapperspb.String(id), err
				}, idem.On(orders))
				return id.GetValue(), err
			}
		}
		s.bank.next(none, lostReply)
		testenv.Must(t, p.send(payOn(p.ordersOp()), "tea"))
		expect(t, "the second order", p.send(payOn(p.ordersOp()), "cake"), errTimeout)
		s.passAndPurge(pause)

		for _, order := range []string{"tea", "cake", "cake"} {
			testenv.Must(t, p.send(payOn(p.ordersOp(idem.WithCodec(protobuf.New()))), order))
		}
		expect(t, "charges", s.bank.charges(), "tea, cake")
	})
}
