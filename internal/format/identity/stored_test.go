package identity_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/testenv"
)

// The fixture has a line for each seed, which summarizeFingerprints returned at a1fee5bf. Never
// regenerate it, because a difference means that a retry no longer matches its stored record.
func TestRandomRequestsKeepTheirReleasedFingerprints(t *testing.T) {
	t.Parallel()
	fixture, err := os.ReadFile("testdata/fingerprints.txt")
	testenv.Must(t, err)

	for seed, line := range strings.Split(strings.TrimSpace(string(fixture)), "\n") {
		request, fields := generateRequest(uint64(seed))
		if got, want := summarizeFingerprints(request, fields), strings.TrimSpace(line); got != want {
			t.Fatalf("seed %d: got %q, want %q for the fields %q of %#v", seed, got, want, fields, request)
		}
	}
}

// summarizeFingerprints returns short hashes of the current fingerprint, the former one, and the
// notices without their advice.
func summarizeFingerprints(request any, fields []string) string {
	found, err := identity.Fingerprint(nil, request, fields...)
	if err != nil {
		return "rejected"
	}
	var notices []byte
	for _, notice := range slices.Sorted(slices.Values(found.Ignored)) {
		subject, _, _ := strings.Cut(notice, "; export it")
		subject, _, _ = strings.Cut(subject, "; check its name")
		notices = append(notices, rawMessageRenamer.Replace(subject)...)
	}
	return shortHash(found.Current) + " " + shortHash(found.Former) + " " + shortHash(notices)
}

// Notices contain type names, and since Go 1.27, json.RawMessage is an alias.
var rawMessageRenamer = strings.NewReplacer("json/jsontext.Value", "json.RawMessage", "jsontext.Value", "json.RawMessage")

func shortHash(data []byte) string {
	if data == nil {
		return "-"
	}
	return fmt.Sprintf("%.4x", sha256.Sum256(data))
}

// wantComparedAs checks that the request has the same fingerprint as the JSON document doc.
func wantComparedAs(t *testing.T, doc string, request any, fields ...string) {
	t.Helper()
	got := fingerprints(t, request, fields...).Current
	if want := fingerprints(t, json.RawMessage(doc)).Current; !bytes.Equal(got, want) {
		t.Errorf("got %x, want %x, the fingerprint of %.200s", got, want, doc)
	}
}

func wantRejected(t *testing.T, reason string, request any, fields ...string) {
	t.Helper()
	if _, err := identity.Fingerprint(nil, request, fields...); err == nil || !strings.Contains(err.Error(), reason) {
		t.Errorf("%T: got %v, want an error with %q", request, err, reason)
	}
}

func TestFieldOfANullParentIsAbsent(t *testing.T) {
	t.Parallel()
	wantComparedAs(t, `{"to": "ann"}`, of((*Net)(nil)), "to", "value.Sum")
	wantRejected(t, "its parent is not a JSON object", of("null"), "to", "value.Sum")
}

func TestCorrectionCannotExceedTheNestingLimit(t *testing.T) {
	t.Parallel()
	// The type's name adds a third level to the slice and the struct.
	wantComparedAs(t, `[{"\u0000credit": {"Detail": `+string(nestedArrays(997))+`}}]`, []fmt.Stringer{credit{nestedArrays(997)}})
	wantRejected(t, "more than 1000 levels", []fmt.Stringer{credit{nestedArrays(998)}})
}

func TestCorrectionCannotAddInvalidUTF8(t *testing.T) {
	t.Parallel()
	wantComparedAs(t, `{"to": "ann", "value": "Zürich"}`, of(time.FixedZone("Zürich", 3600)))
	wantRejected(t, "invalid UTF-8", of(time.FixedZone("Z\xfcrich", 3600)))
}

func TestOverlappingFieldsAreEachCorrectedOnce(t *testing.T) {
	t.Parallel()
	const inner = `{"to": "ann", "value": {"\u0000Net": {"Sum": 5}}}`
	const outer = `{"to": "ann", "value": ` + inner + `}`
	request := of(of(of[fmt.Stringer](Net{5})))
	wantComparedAs(t, `{"value": `+outer+`, "value.value": `+inner+`}`, request, "value", "value.value")
}

func TestUnexportedRawJSONMayBeAmbiguous(t *testing.T) {
	t.Parallel()
	for raw, decoded := range map[string]string{
		`{"id": 1, "id": 2}`: `{"id": 2}`,
		`"\ud800"`:           `"\ufffd"`,
	} {
		request := []unexported[json.RawMessage]{{json.RawMessage(raw)}}
		wantComparedAs(t, `[{"\u0000value": `+decoded+`}]`, request)
	}
}

func TestPlainFieldThatJSONOmitsIsAdded(t *testing.T) {
	t.Parallel()
	type totals struct {
		Net
		Gross
	}
	wantComparedAs(t, `[{"Currency": "EUR", "\u0000cents": 5}]`, []price{{"EUR", 5}})
	wantComparedAs(t, `[{"\u0000Net.Sum": 5, "\u0000Gross.Sum": 6}]`, []totals{{Net{5}, Gross{6}}})
}

func TestUnselectedFieldMustHaveValidJSON(t *testing.T) {
	t.Parallel()
	wantRejected(t, "duplicate member", of(json.RawMessage(`{"id": 1, "id": 2}`)), "to")
	wantRejected(t, "out of range", of(json.Number("1e9999999999")), "to")
	wantRejected(t, "invalid UTF-8", of("\xff"), "to")
}

// drainingText is empty once it has been marshaled.
type drainingText struct{ unread string }

func (d *drainingText) MarshalText() ([]byte, error) {
	text := d.unread
	d.unread = ""
	return []byte(text), nil
}

func TestOverlappingFieldsEachMarshalTheirOwnCopy(t *testing.T) {
	t.Parallel()
	const inner = `{"\u0000": "rent"}`
	const outer = `{"to": "ann", "value": ` + inner + `}`
	request := of(of(drainingText{"rent"}))
	wantComparedAs(t, `{"value": `+outer+`, "value.value": `+inner+`}`, request, "value", "value.value")
}
