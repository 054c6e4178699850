package admin

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// shapeDifference describes how an operator's JSON differs from a sample in its kinds and field
// names, or returns "" if it doesn't. It quotes none of the sample's values, but its field names
// can be another customer's data too; see [ErrUnlike].
func shapeDifference(entered, sample []byte) string {
	var got, want any
	if json.Unmarshal(entered, &got) != nil || json.Unmarshal(sample, &want) != nil {
		return "it cannot be compared"
	}
	if want == nil && got != nil {
		return "it is " + kindOf(got) + " instead of null"
	}
	return differenceAt("", got, want)
}

func differenceAt(path string, got, want any) string {
	switch {
	case want == nil: // a nil pointer says nothing about its type
		return ""
	case kindOf(got) != kindOf(want):
		return fmt.Sprintf("%s is %s instead of %s", describePath(path), kindOf(got), kindOf(want))
	}

	switch want := want.(type) {
	case map[string]any:
		fields, _ := got.(map[string]any)
		return fieldDifference(path, fields, want)
	case []any:
		items, _ := got.([]any)
		for i := 0; i < len(items) && len(want) > 0; i++ {
			if difference := differenceAt(fmt.Sprintf("%s[%d]", path, i), items[i], want[0]); difference != "" {
				return difference
			}
		}
	}
	return ""
}

// fieldDifference ignores the case of names, as encoding/json does, and lets the operator leave out
// a field that's empty in the sample too.
func fieldDifference(path string, got, want map[string]any) string {
	names := slices.Sorted(maps.Keys(want))
	entered := make(map[string]any, len(got)) // by the sample's spelling
	for _, name := range slices.Sorted(maps.Keys(got)) {
		i := slices.Index(names, name)
		if i < 0 {
			i = slices.IndexFunc(names, func(known string) bool { return strings.EqualFold(known, name) })
		}
		if i < 0 {
			return fmt.Sprintf("%s has the unexpected field %q", describePath(path), name)
		}
		entered[names[i]] = got[name]
	}

	for _, name := range names {
		switch value := entered[name]; {
		case value == nil && isEmptyValue(want[name]):
		case value == nil:
			return fmt.Sprintf("%s lacks the field %q", describePath(path), name)
		default:
			if difference := differenceAt(strings.TrimPrefix(path+"."+name, "."), value, want[name]); difference != "" {
				return difference
			}
		}
	}
	return ""
}

func describePath(path string) string {
	if path == "" {
		return "it"
	}
	return "its field " + path
}

const zeroTime = "0001-01-01T00:00:00Z"

func isEmptyValue(v any) bool {
	switch v := v.(type) {
	case map[string]any:
		return !slices.ContainsFunc(slices.Collect(maps.Values(v)), func(field any) bool { return !isEmptyValue(field) })
	case []any:
		return len(v) == 0
	}
	return v == nil || v == false || v == 0.0 || v == "" || v == zeroTime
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
