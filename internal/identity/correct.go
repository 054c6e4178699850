package identity

import (
	"bytes"
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/idem-go/idem/internal/canonical"
	"github.com/idem-go/idem/internal/shape"
)

// node is a part of a decoded JSON document.
type node = any

// added begins the names of the members that a correction adds. No field has such a name in JSON.
const added = "\x00"

// maxHidden is how deep the values that JSON does not see may nest. Deeper ones contain a cycle.
const maxHidden = 32

// correction walks a request beside its JSON, and corrects the JSON where it would make different
// requests equal, or equal ones different. Its rules never change, because fingerprints are stored.
//
// Data is added even if it is zero. Otherwise an amount of 0 would have the former fingerprint of
// every other amount.
type correction struct {
	changed bool
	ignored []string // see [Fingerprints]
}

// place says where in a request a value is.
type place struct {
	path        string // for people; it contains no data
	addressable bool   // encoding/json has found the methods with a pointer receiver
	shared      bool   // a pointer refers to the value
	nested      bool   // the value is not the request itself
	hidden      int    // how many of the surrounding values JSON does not see
}

func (p place) inside(name string, addressable bool) place {
	return place{path: p.path + name, addressable: addressable, nested: true, hidden: p.hidden}
}

func (p place) refuse(why error) error {
	return fmt.Errorf("the fingerprint cannot compare %s: %w: "+
		"give its type a method MarshalText, leave it out with the tag `json:\"-\"`, or use WithFingerprintBytes", p.path, why)
}

// request returns the corrected form of data, which is the JSON of v or of the given fields of it.
func (c *correction) request(v reflect.Value, data []byte, fields []string) (node, error) {
	doc, err := decode(data)
	if err != nil {
		return nil, err
	}
	at := place{path: shape.Deref(v.Type()).String()}
	if object, ok := doc.(map[string]node); ok && len(fields) > 0 {
		return object, c.selected(v, object, fields, at)
	}
	return c.value(v, doc, at)
}

// value returns the corrected form of doc, which is the JSON of v.
func (c *correction) value(v reflect.Value, doc node, at place) (node, error) {
	if !v.IsValid() || !needsCorrection(v.Type()) || shape.NoData(v.Type()) {
		return doc, nil
	}
	switch v.Kind() { //nolint:exhaustive // values of other kinds have no parts
	case reflect.Pointer:
		at.addressable = true
		at.shared = true
		return c.value(v.Elem(), doc, at)
	case reflect.Interface:
		return c.dynamic(v, doc, at)
	case reflect.Struct:
		return c.structure(shape.Addressable(v), doc, at)
	}

	if marshalMethod(v.Type(), at.addressable) != "" {
		return doc, nil
	}
	switch doc := doc.(type) {
	case []node:
		return c.elements(v, doc, at.inside("[]", at.addressable || v.Kind() == reflect.Slice))
	case map[string]node:
		return c.entries(v, doc, at.inside("[]", false))
	}
	return doc, nil
}

func (c *correction) elements(v reflect.Value, list []node, at place) (node, error) {
	for i := range list {
		corrected, err := c.value(v.Index(i), list[i], at)
		if err != nil {
			return nil, err
		}
		list[i] = corrected
	}
	return list, nil
}

func (c *correction) entries(v reflect.Value, object map[string]node, at place) (node, error) {
	for entry := v.MapRange(); entry.Next(); {
		key := keyText(entry.Key())
		corrected, err := c.value(entry.Value(), object[key], at)
		if err != nil {
			return nil, err
		}
		object[key] = corrected
	}
	return object, nil
}

// keyText returns the name that encoding/json has given to the key of a map.
func keyText(key reflect.Value) string {
	marshaler, ok := reflect.TypeAssert[encoding.TextMarshaler](key)
	switch {
	case key.Kind() == reflect.String:
		return key.String()
	case key.Kind() == reflect.Pointer && key.IsNil():
		return ""
	case ok:
		text, _ := marshaler.MarshalText() // it has succeeded for encoding/json
		return string(text)
	case key.CanInt():
		return strconv.FormatInt(key.Int(), 10)
	}
	return strconv.FormatUint(key.Uint(), 10)
}

// dynamic corrects the JSON of the value in an interface. If the interface has methods, the name of
// the type counts too: Deposit{5} and Withdrawal{5} have the same JSON.
func (c *correction) dynamic(v reflect.Value, doc node, at place) (node, error) {
	at.addressable = false
	at.shared = false
	doc, err := c.value(v.Elem(), doc, at)
	if err != nil || v.IsNil() || v.Type().NumMethod() == 0 {
		return doc, err
	}

	t := shape.Deref(v.Elem().Type())
	if marshalMethod(t, true) != "" || isLive(t) || isProtobufChoice(t) {
		return doc, nil
	}
	c.changed = true
	return map[string]node{added + t.Name(): doc}, nil
}

// structure corrects the JSON of the struct v, which has an address.
func (c *correction) structure(v reflect.Value, doc node, at place) (node, error) {
	t := v.Type()
	method := marshalMethod(t, at.addressable)
	switch {
	case t == timeType, method == "" && t.ConvertibleTo(timeType):
		instant, _ := reflect.TypeAssert[time.Time](v.Convert(timeType))
		return c.replace(doc, instant.UTC().Format(time.RFC3339Nano)), nil
	case t == locationType:
		return c.replace(doc, fmt.Sprint(v.Addr().Interface())), nil
	case isProtobufAny(t):
		return c.protobufAny(v, doc, at)
	case method != "" && shape.Promoted(t, method):
		return c.embedding(v, method, doc, at)
	case method != "":
		return doc, nil
	}

	object, ok := doc.(map[string]node)
	if !ok {
		return doc, nil
	}
	if marshalMethod(t, true) != "" && slices.ContainsFunc(membersOf(t), func(m member) bool { return m.isData && m.key == "" }) {
		// The method needs a pointer, as that of big.Int does.
		return object, c.add(object, "", v, at)
	}
	for _, m := range membersOf(t) {
		if err := c.member(v, &m, object, at); err != nil {
			return nil, err
		}
	}
	return object, nil
}

func (c *correction) replace(doc node, text string) node {
	c.changed = c.changed || doc != text
	return text
}

// embedding corrects the JSON of a struct whose embedded field has encoded only itself.
func (c *correction) embedding(v reflect.Value, method string, doc node, at place) (node, error) {
	fields := slices.DeleteFunc(slices.Clone(shape.DataFields(v.Type())), func(f reflect.StructField) bool {
		return f.Tag.Get("json") == "-" || shape.Hidden(f) && !isValue(v.Type())
	})
	if len(fields) == 1 && shape.Provides(fields[0], method) {
		return c.value(shape.Field(v, fields[0].Index), doc, at)
	}

	object := map[string]node{}
	if !slices.ContainsFunc(fields, func(f reflect.StructField) bool { return shape.Provides(f, method) }) {
		object[added] = doc
	}
	for _, f := range fields {
		if err := c.add(object, f.Name, shape.Field(v, f.Index), at.inside("."+f.Name, true)); err != nil {
			return nil, err
		}
	}
	return object, nil
}

// member corrects what object, the JSON of the struct v, has for the member m.
func (c *correction) member(v reflect.Value, m *member, object map[string]node, at place) (err error) {
	field := shape.Field(v, m.Index)
	inner := at.inside("."+m.Name, at.addressable || m.indirect)
	switch {
	case !m.isData || !field.IsValid():
	case m.inJSON():
		if doc, present := object[m.key]; present {
			object[m.key], err = c.value(field, doc, inner)
		}
	case isCompared(m, at):
		err = c.add(object, m.Name, field, inner)
	case shape.Opaque(m.owner): // a connection, for example
		c.ignore(at.path)
	case m.Type.Kind() != reflect.Func && m.Type.Kind() != reflect.Chan:
		c.ignore(inner.path)
	}
	return err
}

// isCompared reports whether a member that JSON does not see is a part of the request. The
// unexported fields of the request itself are not: programs note there when and how it arrived.
func isCompared(m *member, at place) bool {
	switch {
	case m.IsExported():
		return !isLive(m.Type)
	case m.Tag.Get("protobuf") != "", m.Tag.Get("protobuf_oneof") != "":
		return true
	case shape.Opaque(m.owner):
		return !at.shared || !isLive(m.owner)
	case m.Anonymous && !isLive(m.Type):
		return shape.Deref(m.Type).Kind() != reflect.Struct || isValue(shape.Deref(m.Type))
	}
	return at.nested && isValue(m.owner)
}

func (c *correction) ignore(path string) {
	text := "the fingerprint does not compare " + path + ", whose data is not exported: export it, or give the field the tag `json:\"-\"`"
	if !slices.Contains(c.ignored, text) {
		c.ignored = append(c.ignored, text)
	}
}

// add adds v, which JSON has not seen, to object.
func (c *correction) add(object map[string]node, name string, v reflect.Value, at place) error {
	c.changed = true
	at.addressable = true
	at.hidden++
	if at.hidden > maxHidden {
		return at.refuse(errCycle)
	}
	if isEmpty(v) {
		object[added+name] = nil
		return nil
	}

	data, err := json.Marshal(shape.Addressable(v).Addr().Interface())
	if err != nil {
		return at.refuse(err)
	}
	if canonical.HidesText(data) {
		return at.refuse(errNoText)
	}
	doc, err := decode(data)
	if err != nil {
		return at.refuse(err)
	}
	object[added+name], err = c.value(v, doc, at)
	return err
}

func isEmpty(v reflect.Value) bool {
	switch v.Kind() { //nolint:exhaustive // values of other kinds are encoded
	case reflect.Slice, reflect.Map:
		return v.Len() == 0
	case reflect.Func, reflect.Chan, reflect.UnsafePointer:
		return v.IsNil()
	}
	return false
}

// decode decodes JSON without rounding its numbers.
func decode(data []byte) (doc node, err error) {
	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	err = d.Decode(&doc)
	return doc, err
}
