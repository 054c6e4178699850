package identity_test

import (
	"encoding/hex"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/testenv"
)

// wantUnseen checks that the request is refused for the part at path, or if that's empty, accepted.
func wantUnseen(t *testing.T, path string, request any, fields ...string) {
	t.Helper()
	parts := slices.DeleteFunc(fingerprints(t, request, fields...).Unseen, func(part identity.UnseenPart) bool { return !part.IsSet })
	if path == "" && len(parts) > 0 || path != "" && (len(parts) != 1 || !strings.Contains(parts[0].Text, path)) {
		t.Errorf("%T: got the unseen parts %v, want %q", request, parts, path)
	}
}

// payee's method can write text that encoding/json alone wouldn't.
type payee struct {
	mu     sync.Mutex
	name   string
	Alias  []byte
	Hash   []byte
	Parent *payee
}

func (p *payee) MarshalJSON() ([]byte, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return json.Marshal([]any{p.name, string(p.Alias), p.Hash})
}

// ownedTime's JSON is replaced with its instant.
type ownedTime struct {
	time.Time

	owner *Net
}

func (o ownedTime) MarshalJSONTo(e *jsontext.Encoder) error {
	return jsonv2.MarshalEncode(e, []any{o.Time, o.owner})
}

// renaming writes its field under another name.
type renaming struct{ Cents int }

func (r renaming) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]int{"id": 1, "amount": r.Cents})
}

func TestDataThatNothingComparesIsNamed(t *testing.T) {
	t.Parallel()
	type (
		deadline struct {
			time.Time

			Cents int
		}
		optional struct {
			Deadline deadline `json:"deadline,omitzero"`
		}
		link struct {
			Cents int
			Next  *link `json:",embed"`
		}
		owned struct {
			time.Time

			owner *Net
		}
	)
	wantUnseen(t, "].Value.Value because", of(besideNumber[int]{"5", 7}))
	wantUnseen(t, "[key].Value because", map[besideAddress[int]]int{{netip.IPv6Loopback(), 7}: 1})
	wantUnseen(t, "optional.Deadline.Cents because", optional{deadline{Cents: 5}})
	wantUnseen(t, "link.Next because", link{Next: &link{Cents: 5}})
	wantUnseen(t, "owned.owner because", owned{owner: &Net{5}})
	wantUnseen(t, "ownedTime.owner because", ownedTime{owner: &Net{5}})
	wantUnseen(t, "[].value contains invalid UTF-8", []unexported[json.RawMessage]{{[]byte("\"M\xfcller\"")}})
	wantUnseen(t, `the listed field "Cents"`, renaming{5}, "id", "Cents")
	wantUnseen(t, "].Value.name contains invalid UTF-8", of(&payee{name: "M\xfcller"}))
	wantUnseen(t, "].Value.Alias contains invalid UTF-8", of(&payee{Alias: []byte("M\xfcller")}), "value")
}

func TestFieldThatJSONDropsIsUnseenEvenIfAnotherHasItsName(t *testing.T) {
	t.Parallel()
	type (
		total struct {
			Total int `json:"total"`
		}
		// Neither method is inherited, and encoding/json can't call those of unexported fields.
		request struct {
			renaming `json:"total"`
			*payee
			total
		}
	)
	wantUnseen(t, "request.renaming because", request{renaming: renaming{5}})
}

func TestDataThatIsEmptyOrUnlistedIsNotUnseen(t *testing.T) {
	t.Parallel()
	type optional struct {
		To      string
		At      time.Time `json:"at,omitzero"`
		Deposit deposit   `json:"deposit,omitzero"`
	}
	empty := optional{"ann", time.Time{}.In(time.FixedZone("CET", 3600)), deposit{Currency: "EUR"}}
	wantUnseen(t, "", empty)
	wantUnseen(t, "", empty, "To", "at", "deposit")
	wantUnseen(t, "", of(besideNumber[int]{Number: "5"}))
	wantUnseen(t, "", renaming{5}, "amount")
	wantUnseen(t, "", transfer[*payee]{"\uFFFD", &payee{name: "M\xfcller"}}, "to")

	binary := &payee{name: "M\uFFFDller", Hash: []byte("\xff\x01\xfe")}
	binary.Parent = binary
	wantUnseen(t, "", binary)
}

// digest holds binary data in a string, as a content ID does.
type digest struct{ sum string }

func (d digest) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, []byte(d.sum)), nil }

// session's method doesn't write its cache, which other goroutines may be changing.
type session struct {
	mu    sync.Mutex
	ID    string
	Cache map[string]string
}

func (s *session) MarshalJSON() ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return json.Marshal(s.ID)
}

func TestOnlyAValueThatWroteAReplacementCharacterIsSearched(t *testing.T) {
	t.Parallel()
	for _, value := range []any{
		digest{"\xff\x01"},
		[]digest{{"\xff\x01"}},
		map[digest]int{{"\xff\x01"}: 1},
		&session{ID: "s1", Cache: map[string]string{"etag": "\xff"}},
	} {
		request := transfer[any]{"M\uFFFDller", value}
		wantUnseen(t, "", request)
		wantUnseen(t, "", request, "to", "value")
	}
}

// shippingLabel's method writes text that's safe to read only under its lock.
type shippingLabel struct {
	mu    sync.Mutex
	lines []string
}

func (l *shippingLabel) MarshalJSON() ([]byte, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return json.Marshal(l.lines)
}

func TestReplacementCharacterFromBehindALockIsRefused(t *testing.T) {
	t.Parallel()
	wantUnseen(t, "", &shippingLabel{lines: []string{"Müller"}})
	wantUnseen(t, ".lines is behind a lock", &shippingLabel{lines: []string{"M\xfcller"}})
	wantUnseen(t, ".Cache is behind a lock", &session{ID: "M\uFFFDller", Cache: map[string]string{}})
}

func TestTypeShowsAFormatOptionThatEveryRequestHas(t *testing.T) {
	t.Parallel()
	type (
		hold struct {
			Lasts time.Duration `json:"lasts,omitzero,format:nano"`
		}
		optional struct {
			Pointer *hold
			List    []hold
			Value   hold `json:"value,omitzero"`
		}
	)
	for _, request := range []any{hold{}, &hold{}, transfer[hold]{}, struct{ hold }{}, optional{}} {
		_, want := json.Marshal(request)
		_, err := identity.CheckType(reflect.TypeOf(request))
		if (err == nil) != (want == nil) || err != nil && !strings.Contains(err.Error(), ".Lasts; remove") {
			t.Errorf("%T: got %v, and %v from encoding/json", request, err, want)
		}
	}
}

func TestTypeShowsAnExportedFieldBesideAnInheritedMethod(t *testing.T) {
	t.Parallel()
	request := reflect.TypeFor[transfer[[]*besideNumber[int]]]()
	for fields, want := range map[string]int{"": 1, "value": 1, "to": 0} {
		parts, err := identity.CheckType(request, strings.Fields(fields)...)
		testenv.Must(t, err)
		if len(parts) != want {
			t.Errorf("fields %q: got %v, want %d parts", fields, parts, want)
		}
	}
	for _, compared := range []any{besideTime{}, besideAddress[int]{}, struct{ json.Number }{}, map[day]Amount{}} {
		if parts, err := identity.CheckType(reflect.TypeOf(compared)); err != nil || parts != nil {
			t.Errorf("%T: got %v and %v, want neither", compared, parts, err)
		}
	}
}
