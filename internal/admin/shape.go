package admin

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/idem-go/idem/codec"
)

// match returns the ways in which an operator's JSON differs from the sample's kinds and field names.
// They quote none of the sample's values, but its field names can be another customer's data too; see
// [ErrUnlike].
//
// JSON loses the types of values in an interface, so if the sample has any such types, match also
// returns the result with those types, in MessagePack. The parts that differ keep JSON's types.
func (s sample) match(entered []byte, isStep bool) (typed []byte, differences []error) {
	got, gotErr := parseJSON(entered)
	want, wantErr := parseJSON(s.Result)
	switch {
	case gotErr != nil || wantErr != nil:
		return nil, []error{errors.New("it cannot be compared")}
	case want == nil && got != nil:
		return nil, []error{fmt.Errorf("it is %s instead of null", kindOf(got))}
	}

	c := comparison{sample: s, allowsJSONNames: isStep}
	value := c.convert(place{}, got, want)
	if !c.needsTypes {
		return nil, c.differences
	}
	typed, err := codec.MessagePack().Append(nil, &value)
	if err != nil {
		return nil, append(c.differences, err)
	}
	return typed, c.differences
}

func parseJSON(text []byte) (value any, err error) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	err = d.Decode(&value)
	return value, err
}

// comparison walks an operator's result alongside a sample.
type comparison struct {
	sample

	allowsJSONNames bool // see [comparison.pairFields]
	needsTypes      bool // a value has a type that it wouldn't have if JSON were decoded into an interface
	differences     []error
}

// differs notes a difference, and returns got with JSON's types.
func (c *comparison) differs(got any, format string, args ...any) any {
	c.differences = append(c.differences, fmt.Errorf(format, args...))
	value, _ := decodeAs(got, reflect.TypeFor[any]()) // a replay reports the error
	return value
}

// untyped is for a part that's nil or empty in the sample, which says nothing about its type.
func (c *comparison) untyped(at place, got any) any {
	if hasNumber(got) && !c.IsBody { // a body is replayed as text
		return c.differs(got, "%s is empty in those, so the type of its numbers is unknown", at)
	}
	return got
}

func hasNumber(v any) bool {
	switch v := v.(type) {
	case map[string]any:
		return hasNumber(slices.Collect(maps.Values(v)))
	case []any:
		return slices.ContainsFunc(v, hasNumber)
	}
	_, isNumber := v.(json.Number)
	return isNumber
}

// place identifies a part of a result.
type place struct {
	inSample []string
	shown    string
}

func (p place) field(name string) place {
	return place{append(slices.Clip(p.inSample), name), strings.TrimPrefix(p.shown+"."+name, ".")}
}

func (p place) item(entered, inSample int) place {
	return place{append(slices.Clip(p.inSample), strconv.Itoa(inSample)), fmt.Sprintf("%s[%d]", p.shown, entered)}
}

func (p place) String() string {
	if p.shown == "" {
		return "it"
	}
	return "its field " + p.shown
}

// convert returns got with the types that want has.
func (c *comparison) convert(at place, got, want any) (value any) {
	switch {
	case want == nil:
		return c.untyped(at, got)
	case kindOf(got) != kindOf(want):
		return c.differs(got, "%s is %s instead of %s", at, kindOf(got), kindOf(want))
	}

	switch want := want.(type) {
	case map[string]any:
		fields, _ := got.(map[string]any)
		value = c.convertFields(at, fields, want)
	case []any:
		items, _ := got.([]any)
		value = c.convertItems(at, items, want)
	default:
		value = c.convertScalar(at, got, want)
	}

	stored := c.types[pathKey(at.inSample)]
	if stored == nil {
		return value
	}
	c.needsTypes = true
	isOtherKind := func(item any) bool { return item != nil && kindOf(item) != "an object" }
	switch items, isList := value.([]any); {
	case stored == reflect.TypeFor[int](): // convertScalar also allows for a uint64
		return value
	case stored == reflect.TypeFor[[]map[string]any]() && isList && !slices.ContainsFunc(items, isOtherKind):
		objects := make([]map[string]any, len(items)) // they have types of their own
		for i, item := range items {
			objects[i], _ = item.(map[string]any)
		}
		return objects
	}
	value, err := decodeAs(got, stored)
	if err != nil {
		return c.differs(got, "%s doesn't fit the type %v", at, stored)
	}
	return value
}

// decodeAs converts a value from parseJSON to the type t.
func decodeAs(got any, t reflect.Type) (any, error) {
	text, err := json.Marshal(got)
	if err != nil {
		return nil, err
	}
	if t == reflect.TypeFor[json.RawMessage]() { // it's shown in base64, like other bytes
		var raw []byte
		err := json.Unmarshal(text, &raw)
		return json.RawMessage(raw), err
	}
	value := reflect.New(t)
	err = json.Unmarshal(text, value.Interface())
	return value.Elem().Interface(), err
}

// convertScalar goes by the sample's text if its codec is JSON, which stores no types.
func (c *comparison) convertScalar(at place, got, want any) any {
	stored := c.types[pathKey(at.inSample)]
	switch got := got.(type) {
	case string:
		wantsTime := stored == reflect.TypeFor[time.Time]() || c.types == nil && isTime(want)
		if wantsTime && !isTime(got) {
			return c.differs(got, "%s isn't a time in the form 2006-01-02T15:04:05Z", at)
		}
	case json.Number:
		wantsInteger := stored != nil && stored.Kind() != reflect.Float32 ||
			c.types == nil && !c.IsBody && !strings.ContainsAny(fmt.Sprint(want), ".eE")
		if !wantsInteger {
			f, err := got.Float64()
			if err != nil {
				return c.differs(got, "%s is out of range", at)
			}
			return f
		}
		if n, err := strconv.Atoi(got.String()); err == nil {
			return n
		}
		if n, err := strconv.ParseUint(got.String(), 10, 64); err == nil {
			return n
		}
		return c.differs(got, "%s must be an integer, without a decimal point or an exponent", at)
	}
	return got
}

func isTime(v any) bool {
	text, _ := v.(string)
	_, err := time.Parse(time.RFC3339, text)
	return err == nil
}

// convertItems compares each item with one of its own kind, because a list can hold several kinds.
func (c *comparison) convertItems(at place, got, want []any) any {
	if len(want) == 0 {
		return c.untyped(at, got)
	}
	items := make([]any, len(got))
	for i, item := range got {
		hasSameKind := func(other any) bool { return kindOf(other) == kindOf(item) }
		model := i
		if i >= len(want) || !hasSameKind(want[i]) {
			model = max(slices.IndexFunc(want, hasSameKind), 0)
		}
		items[i] = c.convert(at.item(i, model), item, want[model])
	}
	return items
}

// convertFields lets the operator leave out a field that's empty in the sample too.
func (c *comparison) convertFields(at place, got, want map[string]any) any {
	enteredAs, unexpected := c.pairFields(at, got, want)
	fields := make(map[string]any, len(got))
	for _, name := range unexpected {
		fields[name] = c.differs(got[name], "%s has the unexpected field %q", at, name)
	}
	for _, name := range slices.Sorted(maps.Keys(want)) {
		entered, isGiven := enteredAs[name]
		if isGiven && got[entered] != nil {
			fields[entered] = c.convert(at.field(name), got[entered], want[name])
			continue
		}
		if isGiven {
			fields[entered] = nil
		}
		if !isEmptyValue(want[name]) {
			c.differs(nil, "%s lacks the field %q", at, name)
		}
	}
	return fields
}

// pairFields maps each of the sample's field names to the operator's. A map's keys must be exact, and
// only the type of the whole result is known, so only its names may differ in case, as encoding/json
// allows.
//
// MessagePack doesn't store json tags. A step's result may still use them, if it shows that by writing
// a name such as TransferID as transfer_id, and one more name may then differ entirely. If those aren't
// the type's names, the step refuses the result and its call is listed again, whereas a whole call's
// result would stay unreadable without anyone noticing.
func (c *comparison) pairFields(at place, got, want map[string]any) (enteredAs map[string]string, unexpected []string) {
	isStruct := len(at.inSample) == 0 && !strings.HasPrefix(c.Type, "map[") && c.Type != "interface {}"
	allowsJSONNames := isStruct && c.allowsJSONNames && c.types != nil
	missing := slices.Sorted(maps.Keys(want))
	enteredAs = make(map[string]string, len(got))
	usesJSONNames := false

	for _, name := range slices.Sorted(maps.Keys(got)) {
		i := slices.Index(missing, name)
		if i < 0 && isStruct {
			i = slices.IndexFunc(missing, func(known string) bool { return strings.EqualFold(known, name) })
		}
		if i < 0 && allowsJSONNames {
			i = slices.IndexFunc(missing, func(known string) bool {
				return known != strings.ToLower(known) && strings.EqualFold(known, strings.ReplaceAll(name, "_", ""))
			})
			usesJSONNames = usesJSONNames || i >= 0
		}
		if i < 0 {
			unexpected = append(unexpected, name)
			continue
		}
		enteredAs[missing[i]] = name
		missing = slices.Delete(missing, i, i+1)
	}

	if usesJSONNames && len(unexpected) == 1 && len(missing) == 1 {
		enteredAs[missing[0]], unexpected = unexpected[0], nil
	}
	return enteredAs, unexpected
}

const (
	zeroTime = "0001-01-01T00:00:00Z"
	zeroUUID = "00000000-0000-0000-0000-000000000000"
)

// isEmptyResult reports whether every value in the JSON is zero or empty.
func isEmptyResult(result []byte) bool {
	value, _ := parseJSON(result)
	return isEmptyValue(value)
}

func isEmptyValue(v any) bool {
	switch v := v.(type) {
	case map[string]any:
		return isEmptyValue(slices.Collect(maps.Values(v)))
	case []any:
		return !slices.ContainsFunc(v, func(item any) bool { return !isEmptyValue(item) })
	case json.Number:
		f, err := v.Float64()
		return err == nil && f == 0
	case string:
		return strings.TrimSpace(v) == "" || v == zeroTime || v == zeroUUID
	}
	return v == nil || v == false
}

func kindOf(v any) string {
	switch v.(type) {
	case nil:
		return "null"
	case bool:
		return "a boolean"
	case string:
		return "a string"
	case []any:
		return "an array"
	case map[string]any:
		return "an object"
	}
	return "a number"
}
