package outcome

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/vmihailenco/msgpack/v5"
	"github.com/vmihailenco/msgpack/v5/msgpcode"

	"github.com/idem-go/idem/codec"
)

// CheckWhole returns an error if decoding has dropped a part of a stored input, as happens to a field that a newer
// version of the program has added. again is the decoded input, encoded again with the named codec. A field with a zero
// value may be dropped, and a field may have got another name. With a codec other than JSON and MessagePack, only the lengths can be compared.
func CheckWhole(codecName string, stored, again []byte) error {
	parse := parserOf(codecName)
	switch {
	case bytes.Equal(stored, again):
		return nil
	case parse == nil && len(again) < len(stored):
		return errors.New("it has data that this version of the program does not know")
	case parse == nil:
		return nil
	}

	if path, found := missing(parse(stored), parse(again)); found {
		return fmt.Errorf("it has the field %q, which this version of the program does not know", path[1:])
	}
	return nil
}

// parserOf returns the function that finds the structure of a value of the named codec, or nil.
func parserOf(codecName string) func([]byte) value {
	switch codecName {
	case codec.JSON().Name():
		return parseJSON
	case codec.MessagePack().Name():
		return parseMessagePack
	}
	return nil
}

// value is the structure of an encoded value.
type value struct {
	parts map[string]value // the members of an object or the elements of a list; nil: the value is neither
	set   bool             // the value, or one of its parts, is not zero
	text  string           // of a value without parts
}

func (v *value) add(name string, part value) {
	v.parts[name] = part
	v.set = v.set || part.set
}

// missing returns the path of a part of v that is set, and that other lacks.
func missing(v, other value) (path string, found bool) {
	if other.parts == nil && other.set { // the type has another encoding now, and has read the old one
		return "", false
	}
	added := slices.DeleteFunc(slices.Sorted(maps.Keys(other.parts)), func(name string) bool {
		_, stored := v.parts[name]
		return stored
	})
	for _, name := range slices.Sorted(maps.Keys(v.parts)) {
		part := v.parts[name]
		kept, ok := other.parts[name]
		if !ok && part.set {
			// A value under a name that was not stored has come from another name, for example through an alias.
			renamed := slices.IndexFunc(added, func(name string) bool { return holds(other.parts[name], part) })
			if renamed < 0 {
				return "." + name, true
			}
			added = slices.Delete(added, renamed, renamed+1)
			continue
		}
		if path, found := missing(part, kept); found {
			return "." + name + path, true
		}
	}
	return "", false
}

// holds reports whether v has all that is set in part, with the same values.
func holds(v, part value) bool {
	if !v.set || v.text != part.text {
		return false
	}
	for name, inner := range part.parts {
		if kept, ok := v.parts[name]; ok && inner.set && !holds(kept, inner) {
			return false
		}
	}
	_, lacks := missing(part, v)
	return !lacks
}

func scalar(v any) value {
	return value{set: v != nil && !reflect.ValueOf(v).IsZero(), text: fmt.Sprint(v)}
}

// parseJSON and parseMessagePack get data that the codec has accepted.
func parseJSON(data []byte) value {
	var decoded any
	_ = json.Unmarshal(data, &decoded)
	return ofJSON(decoded)
}

func ofJSON(decoded any) value {
	v := value{parts: map[string]value{}}
	switch decoded := decoded.(type) {
	case map[string]any:
		for name, part := range decoded {
			v.add(name, ofJSON(part))
		}
	case []any:
		for i, part := range decoded {
			v.add(strconv.Itoa(i), ofJSON(part))
		}
	default:
		return scalar(decoded)
	}
	return v
}

func parseMessagePack(data []byte) value {
	return nextValue(msgpack.NewDecoder(bytes.NewReader(data)))
}

func nextValue(d *msgpack.Decoder) value {
	v := value{parts: map[string]value{}}
	switch code, _ := d.PeekCode(); {
	case msgpcode.IsFixedMap(code), code == msgpcode.Map16, code == msgpcode.Map32:
		n, _ := d.DecodeMapLen()
		for range n {
			raw, _ := d.DecodeRaw()
			var name string
			if msgpack.Unmarshal(raw, &name) != nil {
				name = string(raw)
			}
			v.add(name, nextValue(d))
		}
	case msgpcode.IsFixedArray(code), code == msgpcode.Array16, code == msgpcode.Array32:
		n, _ := d.DecodeArrayLen()
		for i := range n {
			v.add(strconv.Itoa(i), nextValue(d))
		}
	case msgpcode.IsExt(code):
		raw, _ := d.DecodeRaw()
		var t time.Time
		return value{set: codec.MessagePack().Decode(raw, &t) != nil || !t.IsZero(), text: string(raw)}
	default:
		decoded, _ := d.DecodeInterface()
		return scalar(decoded)
	}
	return v
}
