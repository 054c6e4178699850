package identity

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/canonical"
)

// A fingerprint consists of
//
//	1 byte     the version, 1
//	3 bytes    the beginning of the hash of the secret; zeros if there is no secret
//	32 bytes   the hash of the kind of the request and of its canonical form:
//	           SHA-256, or HMAC-SHA256 if there is a secret
//
// Fingerprints whose first 4 bytes differ are not compared. So the version or the secret
// can be changed while calls are running.
const fingerprintVersion = 1

// The kind of a request is hashed too, so that Fingerprint and FingerprintBytes give
// different results for the same bytes.
const (
	kindJSON  = "json\x00"
	kindBytes = "bytes\x00"
)

// Fingerprints are the fingerprints that the record of a request may have.
type Fingerprints struct {
	Current []byte // what is stored with a new record
	Former  []byte // what an earlier release stored for the request; nil: the same as Current
}

// FingerprintBytes returns the fingerprint of a request that is compared byte by
// byte. The secret may be nil.
func FingerprintBytes(secret, request []byte) []byte { return digest(secret, kindBytes, request) }

// Fingerprint encodes the request as JSON and returns its fingerprint. If
// fields are given, only these fields count. The secret may be nil.
func Fingerprint(secret []byte, request any, fields ...string) ([]byte, error) {
	doc, err := json.Marshal(request)
	if err != nil {
		return nil, fmt.Errorf("the value for the fingerprint cannot be encoded as JSON (use WithFingerprintBytes): %w", err)
	}
	if !isJSON(request) && canonical.HidesText(doc) {
		return nil, errors.New("the value for the fingerprint contains text that is not valid UTF-8: use WithFingerprintBytes")
	}
	if hidesFields(request, doc) {
		return nil, fmt.Errorf("the value for the fingerprint (%T) has only unexported fields, so it cannot be compared: use WithFingerprintBytes", request)
	}
	form, err := canonical.Append(nil, doc)
	if err != nil {
		return nil, fmt.Errorf("the fingerprint cannot be computed from this JSON (use WithFingerprintBytes): %w", err)
	}
	if len(fields) > 0 { // canonical.Append has checked that no member occurs twice
		if doc, err = selectFields(doc, fields); err != nil {
			return nil, err
		}
		if form, err = canonical.Append(form[:0], doc); err != nil {
			return nil, err
		}
	}
	return digest(secret, kindJSON, form), nil
}

// hidesFields reports whether the JSON of v is empty because encoding/json sees none of its fields.
func hidesFields(v any, doc []byte) bool {
	if _, chosen := v.(json.Marshaler); chosen || string(doc) != "{}" {
		return false
	}
	t := reflect.TypeOf(v)
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t.Kind() == reflect.Struct && t.NumField() > 0 && !slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool {
		return f.IsExported() && !f.Anonymous
	})
}

// isJSON reports whether the value is already a JSON document. If so, its escape sequences
// were written by its author, and not by [json.Marshal].
func isJSON(v any) bool {
	switch v.(type) {
	case json.RawMessage, *json.RawMessage:
		return true
	}
	return false
}

func digest(secret []byte, kind string, data []byte) []byte {
	prefix := [driver.FingerprintPrefix]byte{fingerprintVersion}
	if len(secret) == 0 {
		var onStack [512]byte
		sum := sha256.Sum256(append(append(onStack[:0], kind...), data...))
		return append(append(make([]byte, 0, len(prefix)+len(sum)), prefix[:]...), sum[:]...)
	}
	id := sha256.Sum256(append([]byte("idem fingerprint key"), secret...))
	copy(prefix[1:], id[:])
	h := hmac.New(sha256.New, secret)
	h.Write([]byte(kind))
	h.Write(data)
	return h.Sum(prefix[:])
}

// selectFields returns a document that contains only the named fields. A field that is absent
// is left out, so it differs from a field that is null.
func selectFields(doc []byte, fields []string) ([]byte, error) {
	chosen := make(map[string]json.RawMessage, len(fields))
	for _, field := range fields {
		current, found := json.RawMessage(doc), true
		for name := range strings.SplitSeq(field, ".") {
			var members map[string]json.RawMessage
			if err := json.Unmarshal(current, &members); err != nil {
				return nil, fmt.Errorf("the field %q of the fingerprint is not inside an object", field)
			}
			if current, found = members[name]; !found {
				break
			}
		}
		if found {
			chosen[field] = current
		}
	}
	if len(chosen) == 0 {
		return nil, fmt.Errorf("the value for the fingerprint has none of the fields %q", fields)
	}
	return json.Marshal(chosen)
}
