package admin

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// checkFilled returns an error that wraps [ErrUnlike] if a value in entered, such as an ID, is empty
// although it never is in the samples of that type. False and an empty list don't count, because they're
// ordinary answers.
func checkFilled(entered []byte, samples []sample, typeName string) error {
	var others []any
	for _, o := range samples {
		if other, err := parseJSON(o.Result); err == nil && o.Type == typeName {
			others = append(others, other)
		}
	}
	value, _ := parseJSON(entered)
	if at, found := findEmptyField(place{}, value, others); found {
		return fmt.Errorf("%w, because %s is empty or zero, but never in those", ErrUnlike, at)
	}
	return nil
}

// findEmptyField compares got with others, which are all of the samples' values in the same place.
func findEmptyField(at place, got any, others []any) (empty place, found bool) {
	switch got := got.(type) {
	case bool:
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(got)) {
			if empty, found = findEmptyField(at.field(name), got[name], membersNamed(name, others)); found {
				break
			}
		}
	case []any:
		var items []any
		for _, other := range others {
			list, _ := other.([]any)
			items = append(items, list...)
		}
		for i := 0; i < len(got) && !found; i++ {
			empty, found = findEmptyField(at.item(i, 0), got[i], items)
		}
	default:
		return at, isEmptyValue(got) && len(others) > 0 && !slices.ContainsFunc(others, isEmptyValue)
	}
	return empty, found
}

// membersNamed returns the member of each object among values, or nil for one that omits it. It allows
// the spellings that [comparison.pairFields] does.
func membersNamed(name string, values []any) (members []any) {
	for _, v := range values {
		object, isObject := v.(map[string]any)
		if !isObject {
			continue
		}
		member, isExact := object[name]
		if !isExact {
			for known, value := range object {
				if strings.EqualFold(known, name) || strings.EqualFold(known, strings.ReplaceAll(name, "_", "")) {
					member = value
				}
			}
		}
		members = append(members, member)
	}
	return members
}
