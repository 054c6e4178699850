package identity_test

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

type (
	wrappedJSON struct{ json.RawMessage }

	// marshaledText is encoded as its text, without its JSON.
	marshaledText struct {
		JSON json.RawMessage
		Text string
	}

	// omittedJSON is left out by the option omitzero.
	omittedJSON struct{ JSON json.RawMessage }

	withBody struct{ Body json.RawMessage }
)

func (m marshaledText) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]string{"JSON": m.Text})
}
func (omittedJSON) IsZero() bool { return true }

// requestsAround returns requests that contain raw in different places.
func requestsAround(raw json.RawMessage) map[string]any {
	type unexported struct{ body json.RawMessage }
	return map[string]any{
		"field":   withBody{raw},
		"pointer": &struct{ Body *json.RawMessage }{&raw},
		"renamed field": struct {
			Body json.RawMessage `json:"payload,omitempty"`
		}{raw},
		"promoted field":   struct{ *withBody }{&withBody{raw}},
		"embedded":         struct{ Body wrappedJSON }{wrappedJSON{raw}},
		"slice":            []json.RawMessage{raw, raw},
		"array":            [1]any{raw},
		"map":              map[int]any{7: map[string]any{"\uFFFD": raw, "other": nil}},
		"unexported field": struct{ Inner unexported }{unexported{raw}},
	}
}

func TestEscapedReplacementCharacterInRawJSONEqualsTheCharacter(t *testing.T) {
	t.Parallel()
	escaped := requestsAround(json.RawMessage(`{"\ufffd": "a\ufffd"}`))
	plain := requestsAround(json.RawMessage("{\"\uFFFD\": \"a\uFFFD\"}"))
	other := requestsAround(json.RawMessage(`{"\ufffd": "b\ufffd"}`))
	for place := range escaped {
		t.Run(place, func(t *testing.T) {
			t.Parallel()
			want, err := current(nil, plain[place])
			testenv.Must(t, err)
			if got, err := current(nil, escaped[place]); err != nil || !bytes.Equal(got, want) {
				t.Errorf("got %x, %v; want %x", got, err, want)
			}
			if got, err := current(nil, other[place]); err != nil || bytes.Equal(got, want) {
				t.Errorf("another text: got %x, %v; want another fingerprint", got, err)
			}
		})
	}
}

func TestEscapeInRawJSONDoesNotExcuseInvalidText(t *testing.T) {
	t.Parallel()
	const invalid = "\xff"
	raw := json.RawMessage(`"\ufffd"`)

	requests := map[string]any{
		"next element": []any{raw, invalid},
		"map key":      map[string]any{invalid: raw},
		"two map keys": map[string]any{invalid: raw, "\uFFFD": raw},
		"ignored field": struct {
			JSON json.RawMessage `json:"-"`
			Text string
		}{raw, invalid},
		"omitted field": struct {
			Omitted omittedJSON `json:"omitted,omitzero"`
			Text    string
		}{omittedJSON{raw}, invalid},
		"shadowed field": struct {
			withBody

			Body string
		}{withBody{raw}, invalid},
	}
	for _, text := range []string{`"\ufffd` + invalid + `"`, `"\ufffd\ud800"`} {
		for place, request := range requestsAround(json.RawMessage(text)) {
			requests[place+" with "+text] = request
		}
	}

	for name, request := range requests {
		if got, err := current(nil, request); err == nil {
			t.Errorf("%q: got the fingerprint %x, want an error", name, got)
		}
	}
	wantUnseen(t, "[].Text contains invalid UTF-8", []any{marshaledText{raw, invalid}})
}
