package codec_test

import (
	"encoding/json"
	"errors"
	"testing"

	"github.com/idem-go/idem/codec"
)

// These types refuse their zero values, like refusingEnum.
type (
	refusingAmount struct {
		rejectsText

		Cents int
	}
	refusingID [2]byte
)

func (*refusingAmount) MarshalText() ([]byte, error) { return nil, errRejected }
func (*refusingID) MarshalText() ([]byte, error)     { return nil, errRejected }
func (*refusingID) UnmarshalText([]byte) error       { return errRejected }

type omitEmptyField[T any] struct {
	Value T `json:"value,omitempty"`
}

// Both payouts write their own JSON, but only the first asks its currency.
type (
	checkedPayout struct {
		Currency refusingEnum `json:"currency"`
	}
	generatedPayout checkedPayout
)

func (p *checkedPayout) MarshalJSON() ([]byte, error) {
	type plain checkedPayout
	return json.Marshal((*plain)(p))
}

func (*generatedPayout) MarshalJSON() ([]byte, error) { return []byte("{}"), nil }

func TestUnsetFieldIsRefusedExactlyWhenJSONRefusesIt(t *testing.T) {
	t.Parallel()
	for _, v := range []any{
		new(omitEmptyField[refusingEnum]), new(omitEmptyField[refusingAmount]), new(omitEmptyField[refusingID]),
		new(optionalField[refusingEnum]), new(optionalField[refusingAmount]), new(optionalField[refusingID]),
		new(checkedPayout), new(generatedPayout),
	} {
		_, want := json.Marshal(v)
		data, got := codec.MessagePack().Append(nil, v)
		switch {
		case want == nil && got == nil:
			checkDecodesTo(t, data, v)
		case want == nil || !errors.Is(got, errRejected):
			t.Errorf("%T: got %v, want %v", v, got, want)
		}
	}
}
