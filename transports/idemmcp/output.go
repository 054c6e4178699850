package idemmcp

import (
	"bytes"
	"encoding/json"
	"strconv"

	"github.com/google/jsonschema-go/jsonschema"
	"github.com/modelcontextprotocol/go-sdk/mcp"
)

// outputSchema validates a stored output as the SDK does before it sends an output. The zero value
// accepts every output.
type outputSchema struct{ resolved *jsonschema.Resolved }

// outputSchemaOf returns the tool's output schema. It ignores errors, because the SDK panics if a
// schema is invalid.
func outputSchemaOf(tool *mcp.Tool) outputSchema {
	if tool.OutputSchema == nil {
		return outputSchema{}
	}
	schema, err := schemaOf(tool.OutputSchema, nil)
	if err != nil || schema == nil {
		return outputSchema{}
	}
	resolved, _ := schema.Resolve(nil)
	return outputSchema{resolved}
}

// check returns an error if the output doesn't match the schema. Like the SDK, it treats null as an
// empty object and fills in defaults. It works on a copy, so a replay still returns the stored
// bytes.
func (s outputSchema) check(output json.RawMessage) error {
	if s.resolved == nil || output == nil {
		return nil
	}
	var value any
	decoder := json.NewDecoder(bytes.NewReader(output))
	decoder.UseNumber()
	if err := decoder.Decode(&value); err != nil {
		return err
	}

	if value == nil && s.resolved.Schema().Type == schemaTypeObject {
		value = map[string]any{}
	}
	if _, isObject := value.(map[string]any); isObject {
		if err := s.resolved.ApplyDefaults(&value); err != nil {
			return err
		}
	}
	value = withExactNumbers(value)
	return s.resolved.Validate(&value)
}

// withExactNumbers replaces each [json.Number] in a decoded value with a Go number, because the
// validator treats a json.Number as a string. Integers become int64 or uint64, because a float64
// would round a large ID.
func withExactNumbers(value any) any {
	switch v := value.(type) {
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return n
		}
		if n, err := strconv.ParseUint(v.String(), 10, 64); err == nil {
			return n
		}
		f, _ := v.Float64() // on error, f is infinite
		return f
	case map[string]any:
		for name, member := range v {
			v[name] = withExactNumbers(member)
		}
	case []any:
		for i, element := range v {
			v[i] = withExactNumbers(element)
		}
	}
	return value
}
