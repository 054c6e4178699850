package admin

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"math"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/format/identity"
)

// maxMsgpackDepth is how deeply values encoded by package codec may be nested.
const maxMsgpackDepth = 1000

// maxNestedMapKeyDepth is how deeply map keys may be nested inside other map keys. Each level
// escapes the inner key's JSON again, which can double its length.
const maxNestedMapKeyDepth = 3

// msgpackToJSON writes a MessagePack value as JSON. Bytes become base64, as in encoding/json, so
// that a program can read the JSON into the same type.
type msgpackToJSON struct {
	data       []byte
	in         *bytes.Reader // what dec has left of data
	dec        *msgpack.Decoder
	out        bytes.Buffer
	path       []string // the indexes and keys that lead to the current value
	textFields []Text
	types      storedTypes // nil unless the caller needs them

	keyDepth int // how many map keys the value is inside
}

func newMsgpackToJSON(data []byte) *msgpackToJSON {
	in := bytes.NewReader(data)
	return &msgpackToJSON{data: data, in: in, dec: msgpack.NewDecoder(in)}
}

// storedTypes holds what MessagePack tells about a value's parts but JSON doesn't. That's which of
// them are integers or times, and the exact type of those that package codec tagged. Its keys come
// from [pathKey].
type storedTypes map[string]reflect.Type

func pathKey(path []string) string { return identity.JoinParts(path...) }

// typesIn returns nil unless the stored result is in MessagePack.
func typesIn(stored []byte) storedTypes {
	o, err := parseOutcome(stored)
	if err != nil {
		return nil
	}
	return typesInPayload(o.Codec, o.Payload)
}

func typesInPayload(codecName string, payload []byte) storedTypes {
	if codecName != "msgpack" {
		return nil
	}
	t := newMsgpackToJSON(payload)
	t.types = storedTypes{}
	_ = t.writeValue() // a result that can't be shown isn't compared either
	return t.types
}

func (t *msgpackToJSON) noteType(v any) {
	if t.types != nil {
		t.types[pathKey(t.path)] = reflect.TypeOf(v)
	}
}

func (t *msgpackToJSON) unread() []byte { return t.data[len(t.data)-t.in.Len():] }

// typeTagPrefix begins a value in an interface whose type package codec had to store. One byte for
// that type and then the value follow it.
var typeTagPrefix = []byte{msgpcode.FixedArrayLow + 2, msgpcode.FixExt1, 2}

// writeTagged writes a value without its type tag.
func (t *msgpackToJSON) writeTagged() error {
	whole := t.unread()
	if _, err := t.in.Seek(int64(len(typeTagPrefix)+1), io.SeekCurrent); err != nil {
		return err
	}
	if bytes.HasPrefix(t.unread(), typeTagPrefix) { // this wouldn't count toward the depth
		return errors.New("a MessagePack value has two type tags")
	}
	if err := t.writeValue(); err != nil || t.types == nil {
		return err
	}
	var value any
	err := codec.MessagePack().Decode(whole[:len(whole)-t.in.Len()], &value)
	t.noteType(value)
	return err
}

func fromMessagePack(data []byte) (json.RawMessage, []Text, error) {
	t := newMsgpackToJSON(data)
	if err := t.writeValue(); err != nil {
		return nil, nil, err
	}
	if t.in.Len() > 0 {
		return nil, nil, errors.New("unexpected data after the MessagePack value")
	}
	return t.out.Bytes(), t.textFields, nil
}

func (t *msgpackToJSON) writeValue() error {
	if len(t.path) > maxMsgpackDepth || t.keyDepth > maxNestedMapKeyDepth {
		return errors.New("the MessagePack value is nested too deeply")
	}
	code, err := t.dec.PeekCode()
	switch {
	case err != nil:
		return err
	case bytes.HasPrefix(t.unread(), typeTagPrefix) && t.in.Len() > len(typeTagPrefix):
		return t.writeTagged()
	case msgpcode.IsFixedMap(code), code == msgpcode.Map16, code == msgpcode.Map32:
		return t.writeObject()
	case msgpcode.IsFixedArray(code), code == msgpcode.Array16, code == msgpcode.Array32:
		return t.writeArray()
	case msgpcode.IsExt(code):
		return t.writeExtension()
	}
	v, err := t.dec.DecodeInterface()
	if err != nil {
		return err
	}
	return t.writeScalar(v)
}

func (t *msgpackToJSON) writeScalar(v any) error {
	switch v := v.(type) {
	case []byte:
		if isText(v) {
			t.textFields = append(t.textFields, Text{Field: strings.Join(t.path, "."), Text: string(v)})
		}
		t.out.Write(jsonBase64String(v))
	case string:
		t.out.Write(jsonString(v))
	case float32:
		t.writeFloat(float64(v), 32)
	case float64:
		t.writeFloat(v, 64)
	default: // nil, a bool or an integer
		if _, isBool := v.(bool); !isBool && v != nil {
			t.noteType(0)
		}
		text, err := json.Marshal(v)
		t.out.Write(text)
		return err
	}
	return nil
}

// writeFloat writes f. It quotes NaN and infinities, which JSON cannot represent as numbers.
func (t *msgpackToJSON) writeFloat(f float64, bits int) {
	text := strconv.FormatFloat(f, 'g', -1, bits)
	if math.IsInf(f, 0) || math.IsNaN(f) {
		text = strconv.Quote(text)
	}
	t.out.WriteString(text)
}

func (t *msgpackToJSON) writeArray() error {
	n, err := t.dec.DecodeArrayLen()
	if err != nil {
		return err
	}
	return t.writeElements("[]", n, func(i int) (string, error) { return strconv.Itoa(i), nil })
}

func (t *msgpackToJSON) writeObject() error {
	n, err := t.dec.DecodeMapLen()
	if err != nil {
		return err
	}
	return t.writeElements("{}", n, func(int) (string, error) {
		name, err := t.readMapKey()
		t.out.Write(jsonString(name))
		t.out.WriteByte(':')
		return name, err
	})
}

// writeElements writes a JSON array or object with n elements. Before each element, it calls name,
// which returns the element's index or key. For an object, name also writes the key.
func (t *msgpackToJSON) writeElements(brackets string, n int, name func(i int) (string, error)) error {
	t.out.WriteByte(brackets[0])
	for i := range n {
		if i > 0 {
			t.out.WriteByte(',')
		}
		part, err := name(i)
		if err != nil {
			return err
		}
		t.path = append(t.path, part)
		if err := t.writeValue(); err != nil {
			return err
		}
		t.path = t.path[:len(t.path)-1]
	}
	t.out.WriteByte(brackets[1])
	return nil
}

// readMapKey returns a map entry's key as text. A key that isn't a string is written as JSON.
func (t *msgpackToJSON) readMapKey() (string, error) {
	raw, err := t.dec.DecodeRaw()
	if err != nil {
		return "", err
	}
	key := newMsgpackToJSON(raw)
	key.path, key.keyDepth = t.path, t.keyDepth+1
	if err := key.writeValue(); err != nil {
		return "", err
	}
	var name string
	if json.Unmarshal(key.out.Bytes(), &name) == nil {
		return name, nil
	}
	return key.out.String(), nil
}

// writeExtension writes a time as RFC 3339, and any other extension as base64.
func (t *msgpackToJSON) writeExtension() error {
	raw, err := t.dec.DecodeRaw()
	if err != nil {
		return err
	}
	var at time.Time
	text := jsonBase64String(raw)
	if codec.MessagePack().Decode(raw, &at) == nil {
		text = jsonString(at.Format(time.RFC3339Nano))
		t.noteType(at)
	}
	_, err = t.out.Write(text)
	return err
}
