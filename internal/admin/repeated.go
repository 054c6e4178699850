package admin

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// ErrRepeatedField is returned for JSON that gives a field twice. It has no override, because a decoder
// would silently keep one of the values.
var ErrRepeatedField = errors.New("a field is repeated")

// checkNoDuplicates returns an error if an object in text, which is valid JSON, has a name twice.
func checkNoDuplicates(text []byte) error {
	_, err := jsontext.NewDecoder(bytes.NewReader(text), jsontext.AllowInvalidUTF8(true)).ReadValue()
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok && errors.Is(err, jsontext.ErrDuplicateName) {
		return fmt.Errorf("%w, so callers would receive only one value of %q; enter it once", ErrRepeatedField, syntax.JSONPointer.LastToken())
	}
	return nil
}

// checkNoCaseTwins returns an error for two names that differ only in case, which encoding/json reads
// into one field. It accepts a pair that one of the program's own values has too.
func checkNoCaseTwins(entered []byte, others []sample) error {
	value, _ := parseJSON(entered)
	twins := caseTwinsIn(value)
	if len(twins) == 0 {
		return nil
	}

	known := map[[2]string]bool{}
	for _, o := range others {
		other, _ := parseJSON(o.Result)
		for _, pair := range caseTwinsIn(other) {
			known[pair] = true
		}
	}
	for _, pair := range twins {
		if !known[pair] {
			return fmt.Errorf("%w as %q and %q, so callers may receive only one of its values; enter it once, "+
				"or if these are two keys of a map, call Operation.Resolve from your code", ErrRepeatedField, pair[0], pair[1])
		}
	}
	return nil
}

func caseTwinsIn(v any) (twins [][2]string) {
	switch v := v.(type) {
	case []any:
		for _, item := range v {
			twins = append(twins, caseTwinsIn(item)...)
		}
	case map[string]any:
		firstSpelling := make(map[string]string, len(v))
		for _, name := range slices.Sorted(maps.Keys(v)) {
			folded := strings.ToUpper(strings.ToLower(name))
			if first, isTaken := firstSpelling[folded]; isTaken {
				twins = append(twins, [2]string{first, name})
			} else {
				firstSpelling[folded] = name
			}
			twins = append(twins, caseTwinsIn(v[name])...)
		}
	}
	return twins
}
