package identity_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/format/identity"
)

func TestUnusualNamesKeepTheirStoredForm(t *testing.T) {
	t.Parallel()
	for _, row := range []struct{ got, want string }{
		{identity.JoinScope("/pay"), "/pay"},
		{identity.JoinScope("0"), "1:0,"},
		{identity.JoinScope("9"), "1:9,"},
		{identity.JoinScope(":"), ":"},
		{identity.Shorten(strings.Repeat("\x80", 255)), strings.Repeat("\x80", 255)},
		{identity.Shorten(strings.Repeat("\x80", 256)), strings.Repeat("~", 192) + "5a5f307aa9ce504d9235634f15cf382e8914c49fbd8dd4d4c47136c917886f7b"},
	} {
		if row.got != row.want {
			t.Errorf("got %q, want %q", row.got, row.want)
		}
	}
}

func TestKeyThatAnOperatorSeesLeadsBackToTheSameKey(t *testing.T) {
	t.Parallel()
	for key, shown := range map[string]string{
		"cafe":     "cafe",
		"hex:":     "hex:",
		"hex:61zz": "hex:61zz",
		"hex:61":   "hex:6865783a3631",
		"\xff":     "hex:ff",
		"a\x00":    "hex:6100",
	} {
		if got := identity.EncodeHex(key); got != shown {
			t.Errorf("%q is shown as %q, want %q", key, got, shown)
		}
		if got := identity.DecodeHex(shown); got != key {
			t.Errorf("%q is read as %q, want %q", shown, got, key)
		}
	}
}

func TestKeySpaceRecognizesOnlyItsOwnScopes(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("a", 200)
	for _, row := range []struct {
		space, scope     string
		contains, cutOff bool
	}{
		{"pay", "pay", true, false},
		{"pay", "3:pay,3:ann,", true, false},
		{"pay", identity.JoinScope("payouts", long, long), false, false},
		{long, identity.JoinScope(long, long), false, true},
		{long[:185], identity.JoinScope(long[:185], long), true, false},
		{long + "a", identity.JoinScope(long+"b", "ann"), false, false},
		{long, identity.JoinScope("payouts", long, long), false, false},
	} {
		space := identity.NewKeySpace(row.space)
		if contains, cutOff := space.Contains(row.scope), space.IsCutOffIn(row.scope); contains != row.contains || cutOff != row.cutOff {
			t.Errorf("got contains: %t and cutOff: %t, want %+v", contains, cutOff, row)
		}
	}
}

func TestScopeIsSplitOnlyAsFarAsItIsIntact(t *testing.T) {
	t.Parallel()
	for scope, want := range map[string]struct{ split, nested []string }{
		"pay":             {nil, nil},
		"3:pay,1:a,2:b,,": {[]string{"a", "b,"}, []string{"a", "b,"}},
		"3:pay,1:a,9:b~":  {nil, []string{"a", "b~"}},
		"3:pay,1:a~":      {nil, []string{"a~"}},
		"3:pay,12":        {nil, []string{"12"}},
		"3:pay,x:,":       {nil, []string{"x:,"}},
		"3:pay,-1:,":      {nil, []string{"-1:,"}},
	} {
		split := identity.SplitScopes(scope)
		nested := identity.NewKeySpace("pay").NestedScopes(scope)
		if !slices.Equal(split, want.split) || !slices.Equal(nested, want.nested) {
			t.Errorf("%s: got %q and %q, want %q", scope, split, nested, want)
		}
	}
}

func TestCallersScopesExcludeTheFunctionsName(t *testing.T) {
	t.Parallel()
	for scopes, want := range map[string][]string{"": nil, "refund ann": {"ann"}, "refund idem.Later ann": {"ann"}} {
		if got := identity.CallerScopes(strings.Fields(scopes), true); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", scopes, got, want)
		}
	}
}
