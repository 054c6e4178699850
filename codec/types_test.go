// These types appear in the tables of stored and rejected values.

package codec_test

import (
	"encoding"
	"encoding/json"

	"github.com/vmihailenco/msgpack/v5"
)

type (
	marker         struct{}
	pair[A, B any] struct {
		A A
		B B
	}
	omitEmpty[T any] struct {
		V T `msgpack:",omitempty"`
	}
	besideFee[T any] struct {
		Fee
		V T
	}
	// rivalMethods inherits no encoding method, because two of its fields have each one.
	rivalMethods struct {
		lenientCents
		binaryOnly
		Stamp
	}
	nestedVoucher struct {
		voucher `msgpack:"v"`
	}
)

// grade is a byte that encodes itself as a letter.
type grade byte

func (g *grade) MarshalText() ([]byte, error) { return []byte{'A' + byte(*g)}, nil }

func (g *grade) UnmarshalText(text []byte) error {
	*g = grade(text[0] - 'A')
	return nil
}

// nullableCents writes 0 if it's null, but never reads that as null.
type nullableCents struct{ cents *int }

func (*nullableCents) MarshalText() ([]byte, error)      { return []byte("0"), nil }
func (n *nullableCents) UnmarshalText(text []byte) error { return json.Unmarshal(text, &n.cents) }

// verbatim is its own MessagePack encoding, whether that's valid or not.
type verbatim string

func (v *verbatim) MarshalMsgpack() ([]byte, error) { return []byte(*v), nil }

func (*verbatim) UnmarshalMsgpack([]byte) error { return nil }

// selfCoded leaves its value to the msgpack package.
type selfCoded[T any] struct{ value T }

func (s *selfCoded[T]) EncodeMsgpack(e *msgpack.Encoder) error { return e.Encode(s.value) }
func (s *selfCoded[T]) DecodeMsgpack(d *msgpack.Decoder) error { return d.Decode(&s.value) }

// extensionByte reads the first byte of an extension in the way that the msgpack package reads a
// header.
type extensionByte struct{ first byte }

func (b *extensionByte) DecodeMsgpack(d *msgpack.Decoder) (err error) {
	if _, _, err := d.DecodeExtHeader(); err != nil {
		return err
	}
	b.first, err = d.PeekCode()
	return err
}

// withCents needs its JSON methods to keep its amount. That JSON omits V if it's empty.
type withCents[T any] struct {
	V     T
	cents int
}

type centsJSON[T any] struct {
	V     T   `json:"v,omitempty"`
	Cents int `json:"cents"`
}

func (w *withCents[T]) MarshalJSON() ([]byte, error) { return json.Marshal(centsJSON[T]{w.V, w.cents}) }

func (w *withCents[T]) UnmarshalJSON(data []byte) error {
	var decoded centsJSON[T]
	err := json.Unmarshal(data, &decoded)
	*w = withCents[T]{decoded.V, decoded.Cents}
	return err
}

// account's JSON holds a token that mustn't be stored, and a number that Fee alone would lose.
type account struct {
	base  `msgpack:"-"`
	Token string `msgpack:"-"`
	Fee   shownFee
}

func (a *account) MarshalJSON() ([]byte, error) { return json.Marshal([]any{a.Token, a.Fee.views}) }

func (a *account) UnmarshalJSON(data []byte) error {
	return json.Unmarshal(data, &[]any{&a.Token, &a.Fee.views})
}

// Like an SDK's structs, these have only a decoding method.
type (
	generatedModel struct{ X int }
	opaqueModel    struct{ x int }
)

func (*generatedModel) UnmarshalJSON([]byte) error     { return nil }
func (m *opaqueModel) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, &m.x) }

// binaryOnly can't encode its zero value, so the codec can't tell whether a stored string is its
// text.
type binaryOnly struct{ rejectsText }

func (*binaryOnly) MarshalBinary() ([]byte, error) { return nil, errRejected }
func (*binaryOnly) UnmarshalBinary([]byte) error   { return nil }

// textValue has a matching pair of methods, but no concrete type to decode into.
type textValue interface {
	encoding.TextMarshaler
	encoding.TextUnmarshaler
}

// unit is identified by its address, so its method mustn't be called on a copy.
type unit struct{ decimals int }

var (
	euro      = &unit{decimals: 2}
	unitNames = map[*unit]string{euro: "EUR"}
)

func (u *unit) MarshalText() ([]byte, error) { return []byte(unitNames[u]), nil }

func (u *unit) UnmarshalText([]byte) error {
	*u = *euro
	return nil
}
