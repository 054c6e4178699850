package outcome_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"net/http"
	"reflect"
	"strconv"
	"testing"
	"time"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/testenv"
)

type (
	// Price keeps its unexported field in JSON.
	Price struct {
		Currency string
		cents    int64
	}
	// Rounded has methods that lose the last digit.
	Rounded struct{ cents int64 }
	// Partial has no methods for its unexported field.
	Partial struct {
		Name  string
		cents int64
	}
	// pricedItem has the methods of Price.
	pricedItem struct {
		Price

		Count int64
	}
)

func (p Price) MarshalJSON() ([]byte, error) { return json.Marshal([]any{p.Currency, p.cents}) }
func (p *Price) UnmarshalJSON(data []byte) error {
	return json.Unmarshal(data, &[]any{&p.Currency, &p.cents})
}

func (r Rounded) MarshalText() ([]byte, error)     { return json.Marshal(r.cents / 10 * 10) }
func (r *Rounded) UnmarshalText(data []byte) error { return json.Unmarshal(data, &r.cents) }

// randomValue returns a value of a random type.
func randomValue(r *rand.Rand, depth int) reflect.Value {
	if depth == 0 {
		n := 1 + r.Int64N(1000)
		samples := []any{
			n, strconv.FormatInt(n, 10), time.Unix(n, n).UTC(), []string(nil), map[string]any{"a": []any{float64(n), nil}},
			*big.NewInt(-n), big.NewRat(2*n+1, 2), Price{"EUR", n}, pricedItem{Price{"EUR", n}, n}, Rounded{n}, Partial{"a", n % 2},
		}
		return reflect.ValueOf(samples[r.IntN(len(samples))])
	}

	inner := randomValue(r, r.IntN(depth))
	switch r.IntN(8) {
	case 0:
		pointer := reflect.New(inner.Type())
		pointer.Elem().Set(inner)
		return pointer
	case 1:
		return reflect.Zero(reflect.PointerTo(inner.Type()))
	case 2:
		return reflect.Append(reflect.Zero(reflect.SliceOf(inner.Type())), inner, inner)
	case 3:
		entries := reflect.MakeMap(reflect.MapOf(reflect.TypeFor[string](), inner.Type()))
		entries.SetMapIndex(reflect.ValueOf("k"), inner)
		return entries
	case 4:
		return reflect.ValueOf([]any{inner.Interface()})
	}
	return randomStruct(r, inner, randomValue(r, depth-1))
}

// randomStruct returns a struct with the given values. It embeds some of those that have no
// methods.
func randomStruct(r *rand.Rand, values ...reflect.Value) reflect.Value {
	fields := make([]reflect.StructField, len(values))
	for i, v := range values {
		base := v.Type()
		if base.Kind() == reflect.Pointer {
			base = base.Elem()
		}
		embeddable := base.Kind() == reflect.Struct && reflect.PointerTo(base).NumMethod() == 0
		fields[i] = reflect.StructField{Name: fmt.Sprintf("F%d%d", i, r.IntN(3)), Type: v.Type(), Anonymous: embeddable && r.IntN(2) == 0}
	}
	made := reflect.New(reflect.StructOf(fields)).Elem()
	for i, v := range values {
		made.Field(i).Set(v)
	}
	return made
}

// fate stores and decodes v, and returns "equal", "refused" or "reported".
func fate(t *testing.T, c codec.Codec, v reflect.Value) string {
	t.Helper()
	format := outcome.Format{MaxResult: math.MaxInt}
	pointer := reflect.New(v.Type())
	pointer.Elem().Set(v)

	var stored []byte
	var loss outcome.Loss
	known, err := outcome.NewType(c, v.Type(), outcome.TypeName(v.Type()))
	if err == nil {
		stored, _, loss, err = format.ResultAndLoss(driver.Key{}, known, pointer.Interface())
	}
	if errors.Is(err, codec.ErrUnsupportedType) {
		return "refused"
	}
	testenv.Must(t, err)

	got, err := decode(c, v.Type(), stored)
	equal := err == nil && reflect.DeepEqual(got.Interface(), v.Interface())
	if equal != (loss.Path == "") {
		t.Fatalf("%s: got %#v, %v and the loss %q; want either %#v or a loss", c.Name(), got, err, loss.Path, v)
	}
	if equal {
		return "equal"
	}
	return "reported"
}

// encoding/json writes only the number.
func TestFieldBesideAnEmbeddedNumberIsRefusedOrItsLossIsNamed(t *testing.T) {
	t.Parallel()
	type quote struct {
		json.Number

		Currency string
	}
	if got := fate(t, codec.JSON(), reflect.ValueOf([]quote{{"5", "EUR"}})); got != "refused" {
		t.Errorf("got %q, want the type to be refused", got)
	}
	if got := fate(t, codec.JSON(), reflect.ValueOf(struct{ quote }{quote{"5", "EUR"}})); got == "equal" {
		t.Errorf("got %q for an embedded quote, want a refusal or a loss", got)
	}
}

func TestLossInAFieldThatJSONSkipsIsNamed(t *testing.T) {
	t.Parallel()
	type (
		generated struct {
			ID   string
			JSON struct{ raw string } `json:"-"`
		}
		response struct {
			Header   http.Header
			duration time.Duration
		}
		client struct{ name string }
		row    struct {
			client `json:"-"`

			Last *response `json:"-"`
		}
	)
	for want, v := range map[string]any{
		"outcome_test.generated.JSON.raw": &generated{"a", struct{ raw string }{`{"ID":"a"}`}},
		"":                                &row{client{"db"}, &response{duration: time.Second}},
	} {
		known, err := outcome.NewType(codec.MessagePack(), reflect.TypeOf(v).Elem(), "result")
		testenv.Must(t, err)
		format := outcome.Format{MaxResult: math.MaxInt}
		_, _, got, err := format.ResultAndLoss(driver.Key{}, known, v)
		testenv.Must(t, err)
		if got.Path != want {
			t.Errorf("%T: got the loss %q, want %q", v, got.Path, want)
		}
	}
}

func TestValueComesBackEqualOrItsLossIsNamed(t *testing.T) {
	t.Parallel()
	const values = 3000
	for _, c := range []codec.Codec{codec.MessagePack(), codec.JSON()} {
		r := rand.New(rand.NewPCG(1, 2))
		fates := map[string]int{}
		for range values {
			fates[fate(t, c, randomValue(r, 4))]++
		}
		t.Logf("%s: %v", c.Name(), fates)
		if len(fates) != 3 || fates["equal"] < values/3 {
			t.Errorf("%s: got %v, want each fate, and at least a third equal", c.Name(), fates)
		}
	}
}

// Brittle can be encoded, but panics when it's decoded.
type Brittle struct{ Cents int }

func (Brittle) MarshalText() ([]byte, error) { return []byte("5"), nil }
func (*Brittle) UnmarshalText([]byte) error  { panic("not implemented") }

func TestResultWhoseDecoderPanicsIsUndecodable(t *testing.T) {
	t.Parallel()
	known, err := outcome.NewType(codec.MessagePack(), reflect.TypeFor[Brittle](), "result")
	testenv.Must(t, err)
	format := outcome.Format{MaxResult: math.MaxInt}
	if _, _, loss, err := format.ResultAndLoss(driver.Key{}, known, &Brittle{5}); err != nil || !loss.Undecodable || loss.Panic == nil {
		t.Errorf("got %+v and %v, want an undecodable value and the panic", loss, err)
	}
}
