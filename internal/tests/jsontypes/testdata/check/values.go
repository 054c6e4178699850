package main

import (
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"math/big"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"uuid"
)

// A value of a generated type has no nil pointers, and one element in each container, so the texts
// of its leaves determine it. The text "0" stands for a leaf's zero value.

// sample is a generated type.
type sample struct {
	typ        reflect.Type
	isOrdinary bool
	isMasked   bool
	source     string
}

// newValue returns a pointer to a t. Leaves that aren't listed have the text rest.
func newValue(t reflect.Type, leaves []string, rest string) reflect.Value {
	pointer := reflect.New(t)
	fill(pointer.Elem(), func() string {
		if len(leaves) == 0 {
			return rest
		}
		next := leaves[0]
		leaves = leaves[1:]
		return next
	})
	return pointer
}

func writable(v reflect.Value) reflect.Value {
	return reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Elem()
}

func fill(v reflect.Value, next func() string) {
	if fillLeaf(v, next) {
		return
	}
	newPart := func(t reflect.Type) reflect.Value {
		part := reflect.New(t).Elem()
		fill(part, next)
		return part
	}

	switch t := v.Type(); t.Kind() {
	case reflect.Pointer:
		v.Set(newPart(t.Elem()).Addr())
	case reflect.Array:
		fill(v.Index(0), next)
	case reflect.Slice:
		v.Set(reflect.Append(reflect.Zero(t), newPart(t.Elem())))
	case reflect.Map:
		v.Set(reflect.MakeMap(t))
		v.SetMapIndex(newPart(t.Key()), newPart(t.Elem()))
	case reflect.Struct:
		for f, field := range v.Fields() {
			if index, err := strconv.Atoi(f.Tag.Get("holds")); err == nil {
				field.Set(newPart(samples[index].typ))
			} else {
				fill(writable(field), next)
			}
		}
	}
}

var zone = time.FixedZone("", 3600)

const secondsPerDay = 24 * 60 * 60

func fillLeaf(v reflect.Value, next func() string) (isLeaf bool) {
	number := func() int64 {
		n, _ := strconv.ParseInt(next(), 10, 8)
		return n
	}
	switch leaf := v.Addr().Interface().(type) {
	case *sync.Mutex:
	case *bool:
		*leaf = number() != 0
	case *json.Number:
		*leaf = json.Number(strconv.FormatInt(number(), 10))
	case *time.Time:
		if n := number(); n != 0 {
			*leaf = time.Unix(n*secondsPerDay, 0).In(zone)
		}
	case *uuid.UUID:
		*leaf = uuid.UUID{byte(number())}
	case *netip.Addr:
		if n := number(); n != 0 {
			*leaf = netip.AddrFrom4([4]byte{byte(n)})
		}
	case *big.Int:
		leaf.SetInt64(number())
	default:
		switch {
		case v.CanInt():
			v.SetInt(number())
		case v.Kind() == reflect.String:
			v.SetString(strings.TrimPrefix(next(), "0"))
		default:
			return false
		}
	}
	return true
}

func leavesOf(v any) []string { return appendLeaves(nil, reflect.ValueOf(v)) }

// maskedLeavesOf masks only the leaves that are set. A copy may fill an empty unexported field,
// because types keep caches there.
func maskedLeavesOf(v any) []string {
	leaves := leavesOf(v)
	for i, leaf := range leaves {
		if leaf != "0" {
			leaves[i] = "9"
		}
	}
	return leaves
}

func appendLeaves(leaves []string, value reflect.Value) []string {
	if !value.IsValid() {
		return append(leaves, "0")
	}
	v := reflect.New(value.Type()).Elem()
	v.Set(value)
	if v.Type() == reflect.TypeFor[sync.Mutex]() {
		return leaves
	}
	if text, isLeaf := leafText(v); isLeaf {
		return append(leaves, text)
	}

	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		return appendLeaves(leaves, v.Elem())
	case reflect.Struct:
		for _, field := range v.Fields() {
			leaves = appendLeaves(leaves, writable(field))
		}
	default:
		for key, element := range v.Seq2() {
			if v.Kind() == reflect.Map {
				leaves = appendLeaves(leaves, key)
			}
			leaves = appendLeaves(leaves, element)
		}
	}
	return leaves
}

func leafText(v reflect.Value) (text string, isLeaf bool) {
	if kind := v.Kind(); v.IsZero() && (v.CanInt() || kind == reflect.String || kind == reflect.Bool) {
		return "0", true
	}
	switch leaf := v.Addr().Interface().(type) {
	case *bool:
		return "1", true
	case *float64: // a number that was decoded into an any
		return strconv.Itoa(int(*leaf)), true
	case *time.Time:
		return strconv.FormatInt(max(0, leaf.Unix()/secondsPerDay), 10), true
	case *uuid.UUID:
		return strconv.Itoa(int(leaf[0])), true
	case *netip.Addr:
		return strconv.Itoa(int(leaf.As16()[12])), true
	case *big.Int:
		return leaf.String(), true
	}
	if v.CanInt() {
		return strconv.FormatInt(v.Int(), 10), true
	}
	return v.String(), v.Kind() == reflect.String
}

// The generated methods call the functions below, which write and read every leaf.

type document struct{ Leaves []string }

func writeJSON(leaves []string) ([]byte, error) {
	if len(leaves)%2 == 0 { // idem treats objects differently from other JSON
		return json.Marshal(document{leaves})
	}
	return json.Marshal(leaves)
}

func writeJSONTo(e *jsontext.Encoder, leaves []string) error {
	data, err := writeJSON(leaves)
	return errors.Join(err, e.WriteValue(data))
}

func appendText(b []byte, leaves []string) ([]byte, error) {
	return append(b, strings.Join(leaves, "|")...), nil
}

func areZero(leaves []string) bool {
	return !slices.ContainsFunc(leaves, func(leaf string) bool { return leaf != "0" })
}

func readJSON(v any, data []byte) error {
	var doc document
	if json.Unmarshal(data, &doc.Leaves) != nil {
		if err := json.Unmarshal(data, &doc); err != nil {
			return err
		}
	}
	return setLeaves(v, doc.Leaves)
}

func readJSONFrom(v any, d *jsontext.Decoder) error {
	data, err := d.ReadValue()
	return errors.Join(err, readJSON(v, data))
}

func readText(v any, text []byte) error { return setLeaves(v, strings.Split(string(text), "|")) }

func setLeaves(v any, leaves []string) error {
	target := reflect.ValueOf(v).Elem()
	target.Set(newValue(target.Type(), leaves, "0").Elem())
	return nil
}

// variants returns pairs of pointers to values of t that differ in exactly one leaf.
func variants(t reflect.Type) (pairs [][2]reflect.Value) {
	count := len(leavesOf(newValue(t, nil, "1").Interface()))
	for _, rest := range []string{"0", "1"} {
		for i := range count {
			for _, texts := range [][2]string{{"0", "1"}, {"1", "2"}, {"M\xfcller", "M\xf6ller"}} {
				before := slices.Repeat([]string{rest}, i)
				first := newValue(t, append(before, texts[0]), rest)
				second := newValue(t, append(before, texts[1]), rest)
				if !slices.Equal(leavesOf(first.Interface()), leavesOf(second.Interface())) {
					pairs = append(pairs, [2]reflect.Value{first, second})
				}
			}
		}
	}
	return pairs
}

func isValidText(v reflect.Value) bool {
	return !strings.Contains(strings.Join(leavesOf(v.Interface()), ""), "ller")
}
