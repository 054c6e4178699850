package canonical_test

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/idem-go/idem/internal/value/canonical"
)

func FuzzValueHasTheSamePartsAsRawJSON(f *testing.F) {
	for _, doc := range []string{
		`"\ufffd"`, `[[],{},"]\\",["\\ufffd"],[1,"\ufffd"],null]`, `{"\ufffd":{"a":[true]},"b\"":-1e+3,"c":"\ufffd","c":{}}`,
	} {
		f.Add([]byte(doc))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		doc, err := json.Marshal(json.RawMessage(bytes.ToValidUTF8(data, nil)))
		if err != nil {
			return
		}
		root, ok := canonical.Index(doc)
		if !ok {
			t.Fatalf("%s was rejected", doc)
		}
		wantSameParts(t, root, doc)
	})
}

func wantSameParts(t *testing.T, got canonical.Value, want json.RawMessage) {
	t.Helper()
	if !bytes.Equal(got.JSON(), want) || got.HidesText() != canonical.HidesText(want) {
		t.Fatalf("got %s (hides text: %t), want %s", got.JSON(), got.HidesText(), want)
	}
	if elements, ok := got.Elements(); ok {
		var raw []json.RawMessage
		if err := json.Unmarshal(want, &raw); err != nil || len(elements) != len(raw) {
			t.Fatalf("%s: got %d elements, want %d (%v)", want, len(elements), len(raw), err)
		}
		for i := range raw {
			wantSameParts(t, elements[i], raw[i])
		}
	}
	if members, ok := got.Members(); ok {
		var raw map[string]json.RawMessage
		if err := json.Unmarshal(want, &raw); err != nil || len(members) != len(raw) {
			t.Fatalf("%s: got %d members, want %d (%v)", want, len(members), len(raw), err)
		}
		for name := range raw {
			wantSameParts(t, members[name], raw[name])
		}
	}
}
