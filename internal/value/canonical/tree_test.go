package canonical_test

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/value/canonical"
)

func TestOpenDecodesOnlyTheOuterLevels(t *testing.T) {
	t.Parallel()
	const form = canonical.Form(`{"1:a":["2:],",{"1:b":1e0}],"1:c":null}`)
	for levels, want := range []canonical.Tree{
		form,
		map[string]any{"a": canonical.Form(`["2:],",{"1:b":1e0}]`), "c": canonical.Null},
		map[string]any{"a": []any{"],", canonical.Form(`{"1:b":1e0}`)}, "c": canonical.Null},
	} {
		if got := canonical.Open(form, levels); !reflect.DeepEqual(got, want) {
			t.Errorf("%d levels: got %#v, want %#v", levels, got, want)
		}
	}
}

func TestInvalidTreesAreRejected(t *testing.T) {
	t.Parallel()
	deepest := canonical.Form(strings.Repeat("[", 1000) + strings.Repeat("]", 1000))
	for name, tree := range map[string]canonical.Tree{
		"text":     []any{"\xff"},
		"name":     map[string]any{"\xff": nil},
		"exponent": map[string]any{"a": json.Number("1e2147483648")},
		"nesting":  []any{deepest},
		"type":     5,
	} {
		if got, err := canonical.AppendTree(nil, tree); err == nil {
			t.Errorf("%s: got %.80q, want an error", name, got)
		}
	}
}

func FuzzTreeHasTheFormOfItsDocument(f *testing.F) {
	for _, doc := range []string{
		`{"b":[1,-2.50,{"":null}],"a":"\"1:a\",}]","é":[[],{},true]}`,
		`["` + strings.Repeat("[", 1001) + `"]`,
		`120`,
	} {
		for levels := range uint8(4) {
			f.Add([]byte(doc), levels)
		}
	}
	f.Fuzz(func(t *testing.T, doc []byte, levels uint8) {
		want, err := canonical.Append(nil, doc)
		if err != nil {
			return
		}
		var decoded canonical.Tree
		decoder := json.NewDecoder(bytes.NewReader(doc))
		decoder.UseNumber()
		if err := decoder.Decode(&decoded); err != nil {
			t.Fatal(err)
		}

		opened := canonical.Open(canonical.Form(want), int(levels))
		for _, tree := range []canonical.Tree{decoded, opened} {
			if got, err := canonical.AppendTree(nil, tree); err != nil || !bytes.Equal(got, want) {
				t.Errorf("%#v: got %q and %v, want %q", tree, got, err, want)
			}
		}
	})
}
