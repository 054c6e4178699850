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

// CheckWhole returns an error if decoding dropped part of a stored input, such as a field that a
// newer version of the program added. again is the decoded input, re-encoded with the named codec.
// Dropping a zero field is allowed, and so is renaming a field. For codecs other than JSON and
// MessagePack, only the lengths can be compared.
func CheckWhole(codecName string, stored, again []byte) error {
	parse := treeParserFor(codecName)
	switch {
	case bytes.Equal(stored, again):
		return nil
	case parse == nil && isShorter(again, stored):
		return errors.New("the input contains data that this version of your program does not recognize")
	case parse == nil:
		return nil
	}

	if path, found := findMissingPath(parse(stored), parse(again)); found {
		return fmt.Errorf("the input contains field %q, which this version of your program does not recognize", path[1:])
	}
	return nil
}

// FailsCheckWhole reports whether [CheckWhole] would reject the input that v points to. It returns
// false if this program can't decode the input, because a producer may only be able to encrypt.
func (t *Type) FailsCheckWhole(v any) (fails bool) {
	if t.lossyCodec == nil {
		return false
	}
	_ = Guard(func() error {
		encoded, err := t.Codec.Append(nil, v)
		if err != nil {
			return err
		}
		decoded := reflect.New(reflect.TypeOf(v).Elem()).Interface()
		if err := t.Codec.Decode(encoded, decoded); err != nil {
			return err
		}
		again, err := t.Codec.Append(nil, decoded)
		fails = err != nil || CheckWhole(t.Codec.Name(), encoded, again) != nil
		return err
	})
	return fails
}

// SameData reports whether two encodings from the named codec differ only in their spelling.
func SameData(codecName string, a, b []byte) bool {
	return bytes.Equal(a, b) || codecName == codec.MessagePack().Name() && reflect.DeepEqual(parseMessagePack(a), parseMessagePack(b))
}

// isShorter reports whether the encoding again is shorter than stored. If both are JSON, missing
// spaces don't count, because protojson adds spaces in some builds of a program and not in others.
func isShorter(again, stored []byte) bool {
	if len(again) >= len(stored) {
		return false
	}
	var compactAgain, compactStored bytes.Buffer
	if json.Compact(&compactAgain, again) != nil || json.Compact(&compactStored, stored) != nil {
		return true
	}
	return compactAgain.Len() < compactStored.Len()
}

// treeParserFor returns a function that parses the named codec's output into a tree, or nil if
// there isn't one.
func treeParserFor(codecName string) func([]byte) valueTree {
	switch codecName {
	case codec.JSON().Name():
		return parseJSON
	case codec.MessagePack().Name():
		return parseMessagePack
	}
	return nil
}

// valueTree is the structure of an encoded value, independent of its codec.
type valueTree struct {
	children map[string]valueTree // an object's members or a list's elements, or nil for any other value
	nonZero  bool                 // the value, or one of its parts, is not zero
	text     string               // the text of a leaf
	leafType reflect.Type         // tells the number 5 from the string "5"
}

func (v *valueTree) add(name string, part valueTree) {
	v.children[name] = part
	v.nonZero = v.nonZero || part.nonZero
}

// findMissingPath returns the path of a non-zero part of v that other lacks.
func findMissingPath(v, other valueTree) (path string, found bool) {
	// The type now encodes itself as a single value, but it was able to decode the old form.
	if other.children == nil && other.nonZero {
		return "", false
	}
	added := slices.DeleteFunc(slices.Sorted(maps.Keys(other.children)), func(name string) bool {
		_, stored := v.children[name]
		return stored
	})
	for _, name := range slices.Sorted(maps.Keys(v.children)) {
		part := v.children[name]
		kept, ok := other.children[name]
		if !ok && part.nonZero {
			// If the value appears under a name that wasn't stored, the field was renamed, for
			// example through an alias.
			renamed := slices.IndexFunc(added, func(name string) bool { return containsNonZeroParts(other.children[name], part) })
			if renamed < 0 {
				return "." + name, true
			}
			added = slices.Delete(added, renamed, renamed+1)
			continue
		}
		if path, found := findMissingPath(part, kept); found {
			return "." + name + path, true
		}
	}
	return "", false
}

// containsNonZeroParts reports whether v has all non-zero parts of part, with the same values.
func containsNonZeroParts(v, part valueTree) bool {
	if !v.nonZero || v.text != part.text {
		return false
	}
	for name, inner := range part.children {
		if kept, ok := v.children[name]; ok && inner.nonZero && !containsNonZeroParts(kept, inner) {
			return false
		}
	}
	_, lacks := findMissingPath(part, v)
	return !lacks
}

func newLeaf(v any) valueTree {
	return valueTree{nonZero: v != nil && !reflect.ValueOf(v).IsZero(), text: fmt.Sprint(v), leafType: reflect.TypeOf(v)}
}

// parseJSON, like parseMessagePack, only receives data that the codec already accepted.
func parseJSON(data []byte) valueTree {
	var decoded any
	_ = json.Unmarshal(data, &decoded)
	return treeFromJSON(decoded)
}

func treeFromJSON(decoded any) valueTree {
	v := valueTree{children: map[string]valueTree{}}
	switch decoded := decoded.(type) {
	case map[string]any:
		for name, part := range decoded {
			v.add(name, treeFromJSON(part))
		}
	case []any:
		for i, part := range decoded {
			v.add(strconv.Itoa(i), treeFromJSON(part))
		}
	default:
		return newLeaf(decoded)
	}
	return v
}

func parseMessagePack(data []byte) valueTree {
	return readMessagePackTree(msgpack.NewDecoder(bytes.NewReader(data)))
}

func readMessagePackTree(d *msgpack.Decoder) valueTree {
	v := valueTree{children: map[string]valueTree{}}
	switch code, _ := d.PeekCode(); {
	case msgpcode.IsFixedMap(code), code == msgpcode.Map16, code == msgpcode.Map32:
		n, _ := d.DecodeMapLen()
		for range n {
			raw, _ := d.DecodeRaw()
			var name string
			if msgpack.Unmarshal(raw, &name) != nil {
				name = string(raw)
			}
			v.add(name, readMessagePackTree(d))
		}
	case msgpcode.IsFixedArray(code), code == msgpcode.Array16, code == msgpcode.Array32:
		n, _ := d.DecodeArrayLen()
		for i := range n {
			v.add(strconv.Itoa(i), readMessagePackTree(d))
		}
	case msgpcode.IsExt(code):
		raw, _ := d.DecodeRaw()
		var t time.Time
		return valueTree{nonZero: codec.MessagePack().Decode(raw, &t) != nil || !t.IsZero(), text: string(raw)}
	default:
		decoded, _ := d.DecodeInterface()
		return newLeaf(decoded)
	}
	return v
}
