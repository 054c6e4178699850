package identity_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/big"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/testenv"
)

type (
	Amount struct{ cents int64 }
	price  struct {
		Currency string
		cents    int64
	}
	wei  big.Int
	date time.Time

	transfer[T any] struct {
		To    string `json:"to"`
		Value T      `json:"value"`
	}
	Net   struct{ Sum int64 }
	Gross struct{ Sum int64 }

	connection struct {
		mu   sync.Mutex
		sent int64
	}
	ring struct{ next *ring }
)

func (Net) String() string   { return "net" }
func (Gross) String() string { return "gross" }

func of[T any](v T) transfer[T] { return transfer[T]{To: "ann", Value: v} }

func fingerprints(t *testing.T, request any, fields ...string) identity.Fingerprints {
	t.Helper()
	found, err := identity.Fingerprint(nil, request, fields...)
	testenv.Must(t, err)
	return found
}

// ofJSON returns the fingerprint of what encoding/json sees of the request.
func ofJSON(t *testing.T, request any, fields ...string) []byte {
	t.Helper()
	doc, err := json.Marshal(request)
	testenv.Must(t, err)
	return fingerprints(t, json.RawMessage(doc), fields...).Current
}

func TestDataThatJSONDoesNotSeeIsCompared(t *testing.T) {
	t.Parallel()
	type embeds struct {
		Amount

		Note string
	}
	type stamped struct {
		time.Time

		Cents int64
	}
	type ambiguous struct {
		Net
		Gross
	}
	for name, request := range map[string]func(n int64) any{
		"only unexported fields": func(n int64) any { return of(Amount{n}) },
		"some unexported fields": func(n int64) any { return of(price{"EUR", n}) },
		"deep inside":            func(n int64) any { return of(map[int][]any{7: {&[1]Amount{{n}}}}) },
		"in a document":          func(n int64) any { return map[string]any{"value": &Amount{n}} },
		"big.Int":                func(n int64) any { return of(*big.NewInt(n)) },
		"big.Rat":                func(n int64) any { return of(*big.NewRat(n, 7)) },
		"big.Float in a map":     func(n int64) any { return of(map[string]big.Float{"a": *big.NewFloat(float64(n))}) },
		"defined as big.Int":     func(n int64) any { return of(wei(*big.NewInt(n))) },
		"defined as time.Time":   func(n int64) any { return of(date(time.Unix(n, 0))) },
		"embedded":               func(n int64) any { return of(embeds{Amount: Amount{n}}) },
		"embedded big.Int":       func(n int64) any { return of(struct{ big.Int }{*big.NewInt(n)}) },
		"beside a marshaler":     func(n int64) any { return of(stamped{Cents: n}) },
		"ambiguous name":         func(n int64) any { return of(ambiguous{Gross: Gross{n}}) },
		"beside a lock":          func(n int64) any { return &transfer[connection]{Value: connection{sent: n}} },
		"type in an interface":   func(n int64) any { return of(map[int64]fmt.Stringer{0: Net{5}, 900: Gross{5}}[n]) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for _, fields := range [][]string{nil, {"value"}} {
				zero := fingerprints(t, request(0), fields...)
				large := fingerprints(t, request(900), fields...)

				if bytes.Equal(large.Current, zero.Current) || bytes.Equal(large.Former, zero.Current) {
					t.Errorf("fields %q: 900 matches the record of 0, want a mismatch", fields)
				}
				if got := fingerprints(t, request(900), fields...).Current; !bytes.Equal(got, large.Current) {
					t.Errorf("fields %q: a retry got %x, want %x", fields, got, large.Current)
				}
				if want := ofJSON(t, request(900), fields...); !bytes.Equal(large.Former, want) {
					t.Errorf("fields %q: got the former fingerprint %x, want %x", fields, large.Former, want)
				}
			}
		})
	}
}

func TestOneInstantHasOneFingerprint(t *testing.T) {
	t.Parallel()
	now := time.Now()
	for name, request := range map[string]func(at time.Time) any{
		"itself":     func(at time.Time) any { return at },
		"pointer":    func(at time.Time) any { return of(&at) },
		"document":   func(at time.Time) any { return map[string]any{"at": at, "id": uint64(1<<64 - 1), "text": "<\uFFFD>"} },
		"embedded":   func(at time.Time) any { return of(struct{ time.Time }{at}) },
		"unexported": func(at time.Time) any { return of(struct{ at time.Time }{at}) },
	} {
		got := fingerprints(t, request(now.In(time.FixedZone("IST", 19800)))).Current
		if want := fingerprints(t, request(now.UTC())).Current; !bytes.Equal(got, want) {
			t.Errorf("%s: got %x, want %x", name, got, want)
		}
	}
}

func TestRightFingerprintStaysThatOfItsJSON(t *testing.T) {
	t.Parallel()
	type excluded struct {
		Cents int64
		cache int64 `json:"-"`
	}
	type guarded struct {
		sync.Mutex //nolint:embeddedstructfieldcheck // programs do this

		Cents int64
	}
	for _, request := range []any{
		of(time.Unix(7, 1000).UTC()), of(big.NewInt(5)), &transfer[big.Int]{}, of([]big.Int{{}}), of[any](Net{5}), of((*Amount)(nil)),
		of(excluded{5, 6}), of(&guarded{Cents: 5}), of(slog.Default()), of(context.WithoutCancel(t.Context())), of(struct{}{}),
	} {
		got := fingerprints(t, request)
		if want := ofJSON(t, request); !bytes.Equal(got.Current, want) || got.Ignored != nil {
			t.Errorf("%T: got %x and %q, want %x and no report", request, got.Current, got.Ignored, want)
		}
	}
}

func TestStoredFormOfCorrectedFingerprintsDoesNotChange(t *testing.T) {
	t.Parallel()
	type (
		level         int
		hiding[T any] struct {
			Net

			extra T
		}
		Chain struct {
			*Chain

			Fee Amount
		}
		tagged struct {
			Amount `json:"fee"`
		}
		ranked struct {
			Net
			level

			owner *Net
		}
		stamped struct {
			time.Time

			Note  string `json:"-"`
			owner *Net
		}
	)
	for _, row := range []struct {
		value any
		doc   string
	}{
		{price{"EUR", 5}, `{"Currency": "EUR", "\u0000cents": 5}`},
		{*big.NewInt(6), `{"\u0000": 6}`},
		{[]fmt.Stringer{Net{7}}, `[{"\u0000Net": {"Sum": 7}}]`},
		{[]fmt.Stringer{big.NewInt(6), hiding[chan int]{}, hiding[func()]{}}, `[6, {"Sum": 0}, {"Sum": 0}]`},
		{hiding[*int]{extra: new(int)}, `{"Sum": 0, "\u0000extra": 0}`},
		{hiding[*Net]{extra: new(Net)}, `{"Sum": 0}`},
		{Chain{Fee: Amount{5}}, `{"Fee": {"\u0000cents": 5}}`},
		{tagged{Amount{5}}, `{"fee": {"\u0000cents": 5}}`},
		{ranked{level: 2, owner: new(Net)}, `{"Sum": 0, "\u0000level": 2}`},
		{stamped{time.Unix(7, 0).In(time.FixedZone("CET", 3600)), "late", new(Net)}, `"1970-01-01T00:00:07Z"`},
	} {
		doc := json.RawMessage(`{"to": "ann", "value": ` + row.doc + `}`)
		if !bytes.Equal(fingerprints(t, of(row.value)).Current, fingerprints(t, doc).Current) {
			t.Errorf("%#v no longer has the fingerprint of %s", row.value, row.doc)
		}
	}
}

func TestWhatIsNotComparedIsNamed(t *testing.T) {
	t.Parallel()
	busy := new(connection)
	busy.mu.Lock()
	defer busy.mu.Unlock()
	for _, test := range []struct {
		request any
		fields  []string
		want    string
	}{
		{price{"EUR", 5}, nil, "price.cents"},
		{of(busy), nil, "].Value because"},
		{map[string]int{"to": 1, "amount": 5}, []string{"to", "sum"}, `"sum"`},
	} {
		got := fingerprints(t, test.request, test.fields...)
		if len(got.Ignored) != 1 || !strings.Contains(got.Ignored[0], test.want) || got.Former != nil {
			t.Errorf("%T: got %q and the former fingerprint %x, want a report of %s and none", test.request, got.Ignored, got.Former, test.want)
		}
	}
}

func TestRequestThatCannotBeComparedIsRefusedWithItsField(t *testing.T) {
	t.Parallel()
	loop := new(ring)
	loop.next = loop
	for _, test := range []struct {
		request any
		fields  []string
		want    string
	}{
		{of(5), []string{"to", "sum"}, `no member "sum"; use one of ["to" "value"]`},
		{of((*Net)(nil)), []string{"to", "value.Total"}, `"value.Total"`},
		{json.RawMessage(`{"to": 1, "order_id": 5}`), []string{"to", "orderID"}, `is spelled "order_id"`},
		{of(struct{ compute func() }{func() {}}), nil, ".Value.compute"},
		{of([]struct{ text string }{{"\xff"}}), nil, ".Value[].text"},
		{of(loop), nil, ".Value.next.next"},
		{of(loop), nil, "nested more than 32 levels deep"},
	} {
		if _, err := identity.Fingerprint(nil, test.request, test.fields...); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%T: got %v, want an error with %s", test.request, err, test.want)
		}
	}
}

func TestUnselectedAndOmittedFieldsAreNoError(t *testing.T) {
	t.Parallel()
	request := struct {
		To     string
		Coupon string `json:"coupon,omitempty"`
		Hook   struct{ call func() }
	}{To: "ann"}
	request.Hook.call = func() {}

	got := fingerprints(t, request, "To", "coupon")
	if want := ofJSON(t, request, "To"); !bytes.Equal(got.Current, want) || got.Ignored != nil {
		t.Errorf("got %x and %q, want %x and no report", got.Current, got.Ignored, want)
	}
}

func BenchmarkFingerprint(b *testing.B) {
	for name, request := range map[string]any{
		"plain":     of(500),
		"checked":   of(time.Unix(7, 0).UTC()),
		"corrected": of(Amount{500}),
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				_, err := identity.Fingerprint(nil, request)
				if err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

type deposit struct {
	Cents    int
	Currency string
}

func (d deposit) IsZero() bool { return d.Cents == 0 }

func TestEverySelectedFieldMayBeOmittedOnlyIfEmpty(t *testing.T) {
	t.Parallel()
	type account struct {
		Tags    []string `json:"tags,omitempty"`
		Fee     *deposit `json:"fee"`
		Deposit deposit  `json:"deposit,omitzero"`
	}
	fields := []string{"tags", "fee.Cents", "deposit.Currency"}
	if _, err := identity.Fingerprint(nil, &account{Tags: []string{}}, fields...); err != nil {
		t.Errorf("got %v for empty fields, want no error", err)
	}
	for _, request := range []any{account{Deposit: deposit{Currency: "EUR"}}, map[string]int{}, (*account)(nil), nil} {
		if _, err := identity.Fingerprint(nil, request, fields...); err == nil {
			t.Errorf("%#v was accepted", request)
		}
	}
}
