package identity_test

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/testenv"
)

// The stored form of a key never changes, so that a later version of idem finds the records of an
// earlier one.

func TestStoredFormOfKeysDoesNotChange(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("k", 300)
	for name, row := range map[string]struct{ got, want string }{
		"short":        {identity.Shorten("pay-42"), "pay-42"},
		"255 bytes":    {identity.Shorten(long[:255]), long[:255]},
		"256 bytes":    {identity.Shorten(long[:256]), long[:191] + "~ce16fe78208a4e93f7158e62393680e025b2ad584f4e875ce903a654bb74cf93"},
		"scope":        {identity.JoinScope("payments"), "payments"},
		"nested scope": {identity.JoinScope("payments", "tenant", "x"), "8:payments,6:tenant,1:x,"},
		"a digit":      {identity.JoinScope("1:a,"), "4:1:a,,"},
		"UUID":         {identity.UUID("payments", "pay-42", ""), "d745e104-1011-88b7-86e1-f74a5ebd0679"},
		"key":          {driver.Key{Scope: "payments", ID: "pay-42"}.String(), "8:payments:pay-42"},
	} {
		if row.got != row.want {
			t.Errorf("%s: %q, want %q", name, row.got, row.want)
		}
	}
}

func TestLongKeysDoNotCollide(t *testing.T) {
	t.Parallel()
	prefix := strings.Repeat("k", 10_000)
	emoji := strings.Repeat("🙂", 128)
	seen := map[string]string{}
	for _, key := range []string{
		prefix + "a", prefix + "b", prefix, prefix[:256], prefix[:257], emoji, emoji + "🙂", identity.Shorten(prefix), identity.Shorten(prefix + "a"),
	} {
		stored := identity.Shorten(key)
		if len(stored) > driver.MaxKeyPart {
			t.Errorf("the stored form of a key of %d bytes has %d bytes", len(key), len(stored))
		}
		if other, ok := seen[stored]; ok {
			t.Errorf("%.20q… (%d bytes) and %.20q… (%d bytes) have the same stored form", key, len(key), other, len(other))
		}
		seen[stored] = key
	}
}

func TestStoredFormOfFingerprintsDoesNotChange(t *testing.T) {
	t.Parallel()
	type order struct {
		Amount int    `json:"amount"`
		Item   string `json:"item"`
	}
	for name, row := range map[string]struct {
		request any
		fields  []string
		want    string
	}{
		"struct":        {order{500, "book"}, nil, "0100000087b0ddeab070ef35c4c3344cb30ac4cd310e1a2bbb84cb78421de5a488f63809"},
		"raw":           {json.RawMessage(` {"item":"book", "amount":5e2}`), nil, "0100000087b0ddeab070ef35c4c3344cb30ac4cd310e1a2bbb84cb78421de5a488f63809"},
		"bytes":         {[]byte(`{"amount":500,"item":"book"}`), nil, "01000000aa076b354802abb6f777ed485a02acf92aec4eb934dc765e949841be16338c0c"},
		"fields":        {order{500, "book"}, []string{"amount"}, "01000000c62b14cdc5d72d614b667a06f3b57f8deb95be04ec93af7676b552561c2570f0"},
		"empty bytes":   {[]byte{}, nil, "01000000388c5568fafc5325058396619a74cd28c3220a233a050d67bafe65dd313d0b23"},
		"null document": {nil, nil, "01000000d69cc6a58232eff0c7d46e39032ad3be18d0d6de84fb2545e3197fc14dd78863"},
	} {
		fp, err := current(nil, row.request, row.fields...)
		if raw, ok := row.request.([]byte); ok {
			fp = identity.FingerprintBytes(nil, raw)
		}
		if err != nil {
			t.Error(name, err)
		}
		if got := hex.EncodeToString(fp); got != row.want {
			t.Errorf("%s: %s, want %s", name, got, row.want)
		}
	}
}

func TestFingerprintWithASecretHidesTheRequest(t *testing.T) {
	t.Parallel()
	request := json.RawMessage(`{"amount":500}`)
	key := []byte("0123456789abcdef")
	keyed, err := current(key, request)
	testenv.Must(t, err)
	if got, want := hex.EncodeToString(keyed), "015a13b14f2e4c9721a36c2584508c519f9570fc02e89a8c1830d8aa1b87582dce844caa"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
	bare, _ := current(nil, request)
	other, _ := current([]byte("fedcba9876543210"), request)
	if !driver.SameFingerprint(keyed, bare) || !driver.SameFingerprint(keyed, other) {
		t.Error("fingerprints with different secrets are compared")
	}
	changed, _ := current(key, 1)
	if driver.SameFingerprint(keyed, changed) {
		t.Error("two requests have the same fingerprint")
	}
}

func TestInvalidUTF8HasNoFingerprint(t *testing.T) {
	t.Parallel()
	for _, v := range []any{"a\xff", struct{ A string }{"\xfe"}, map[string]int{"\xff": 1}, json.RawMessage(`"\ud800"`), json.RawMessage("\"\xff\"")} {
		if _, err := current(nil, v); err == nil || !strings.Contains(err.Error(), "use WithFingerprintBytes") {
			t.Errorf("%q: %v", v, err)
		}
	}
	raw, err := current(nil, json.RawMessage(`{"a":"\ufffd"}`))
	testenv.Must(t, err)
	own, err := current(nil, map[string]string{"a": "\uFFFD"})
	if err != nil || !bytes.Equal(raw, own) {
		t.Fatal(err)
	}
}

func TestValueWithoutExportedFieldsHasNoFingerprint(t *testing.T) {
	t.Parallel()
	type message struct{ body string }
	type Message message
	type wrapper struct{ *Message }
	type order struct {
		ID int `json:"id,omitempty"`
	}
	for _, row := range []struct {
		value any
		valid bool
	}{
		{message{"500"}, false}, {&message{"500"}, false}, {wrapper{&Message{"500"}}, false},
		{order{}, true}, {&order{}, true}, {struct{}{}, true}, {map[string]int{}, true}, {nil, true}, {time.Unix(0, 0), true},
	} {
		if _, err := current(nil, row.value); (err == nil) != row.valid {
			t.Errorf("%T: got the error %v, want a fingerprint: %v", row.value, err, row.valid)
		}
	}
}

// current returns the fingerprint that is stored for a request.
func current(secret []byte, request any, fields ...string) ([]byte, error) {
	found, err := identity.Fingerprint(secret, request, fields...)
	return found.Current, err
}

func TestRecordHasAnotherSecretOnlyIfTheRequestHasOne(t *testing.T) {
	t.Parallel()
	unkeyed, keyed := identity.FingerprintBytes(nil, []byte("a")), identity.FingerprintBytes([]byte("a secret"), []byte("a"))
	for name, row := range map[string]struct {
		stored, current []byte
		want            bool
	}{
		"a new secret":               {unkeyed, keyed, true},
		"a new secret, new form":     {identity.InNewForm(unkeyed), keyed, true},
		"a rotation":                 {identity.FingerprintBytes([]byte("the old one"), []byte("a")), keyed, true},
		"a removed secret":           {keyed, unkeyed, false},
		"no secret":                  {unkeyed, unkeyed, false},
		"a secret from the start":    {keyed, keyed, false},
		"no fingerprint in the call": {unkeyed, nil, false},
		"none in the record":         {nil, keyed, false},
		"another version":            {append([]byte{2}, unkeyed[1:]...), keyed, false},
	} {
		if got := identity.HasOtherSecret(row.stored, row.current); got != row.want {
			t.Errorf("%s: got %t, want %t", name, got, row.want)
		}
	}
}

func TestShortenedScopeMayHideOtherScopes(t *testing.T) {
	t.Parallel()
	for stored, want := range map[string]bool{
		identity.JoinScope("payments"):                            false,
		identity.JoinScope("payments", "ann"):                     true,
		identity.JoinScope("payments", strings.Repeat("a", 1000)): true,
	} {
		if got := identity.MayHaveScopes(stored); got != want {
			t.Errorf("%q: got %t, want %t", stored, got, want)
		}
	}
}
