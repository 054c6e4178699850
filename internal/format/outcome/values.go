package outcome

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
)

// contextValuesPrefix precedes the type name of an input that's stored with values from its
// caller's context. The envelope's text then lists their names and values. A version that doesn't
// know the prefix sees an input of a different type, so it won't run the call without those values.
const contextValuesPrefix = "with values, version 1: "

// WithValues returns a copy of t that stores the given context values along with each input, or t
// itself if there are none.
func (t *Type) WithValues(values map[string]string) *Type {
	if len(values) == 0 {
		return t
	}
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(values)) {
		text.WriteString(identity.JoinParts(name, values[name]))
	}

	with := *t
	with.header = envelope.AppendHeader(nil, envelope.Value, t.Codec.Name(), contextValuesPrefix+t.Name, text.String())
	return &with
}

// CutValues returns a stored input's type name and any context values that were stored with it.
func CutValues(o *envelope.Outcome) (name string, values map[string]string, err error) {
	name, found := strings.CutPrefix(o.Name, contextValuesPrefix)
	if !found {
		return name, nil, nil
	}
	parts, ok := identity.SplitParts(o.Text)
	if !ok || len(parts)%2 != 0 {
		return "", nil, errors.New("the saved context values are corrupt")
	}

	values = make(map[string]string, len(parts)/2)
	for pair := range slices.Chunk(parts, 2) {
		values[pair[0]] = pair[1]
	}
	return name, values, nil
}
