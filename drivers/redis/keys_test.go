package idemredis_test

import (
	"strconv"
	"testing"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestRedisKeyContainsScopeAndID(t *testing.T) {
	t.Parallel()
	s := setup(t)
	p := claimOf("pay-42")
	s.mustClaim(p, driver.DecisionClaimed)
	if n, err := do(t, s.client, "EXISTS", s.prefix+"8:payments:pay-42").ToInt64(); err != nil || n != 1 {
		t.Errorf("there is no record under that name (%v)", err)
	}
}

// In a cluster, text in braces selects the node of a key. Keys that differ only in braces must
// still be different.
func TestKeysWithBracesAreDifferent(t *testing.T) {
	t.Parallel()
	for name, options := range onOneAndMany {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			client := dial(t, options(t))
			for _, prefix := range []string{"", "{}", "{", "}", "{tag}", "}{"} {
				s, err := idemredis.New(client, idemredis.WithPrefix(newPrefix()+prefix))
				testenv.Must(t, err)
				checkBraces(t, s)
			}
		})
	}
}

func checkBraces(t *testing.T, s *idemredis.Store) {
	t.Helper()
	var claims []driver.ClaimParams
	for _, braces := range []string{"{", "}", "{}", "}{", "{a}", "{b}", "{a}b", "a{b}", "{{a}}", "{}{a}", "{a", "a}", "a"} {
		for _, k := range []driver.Key{{Scope: "s", ID: braces}, {Scope: braces, ID: "i"}, {Scope: braces, ID: braces}} {
			p := claimOf("")
			p.Key = k
			claims = append(claims, p)
		}
	}
	for _, p := range claims {
		if res, err := s.Claim(t.Context(), p); err != nil || res.Decision != driver.DecisionClaimed {
			t.Errorf("%q: %v, %v", p.Key, res.Decision, err)
		}
	}
	for i := range claims {
		_, err := s.Complete(t.Context(), completionOf(claims[i], strconv.Itoa(i)))
		testenv.Must(t, err)
	}
	for i, p := range claims {
		p.Token = stores.NewToken()
		if res, err := s.Claim(t.Context(), p); err != nil || string(res.Outcome) != strconv.Itoa(i) {
			t.Errorf("%q: outcome %q, %v; want %d", p.Key, res.Outcome, err, i)
		}
	}
}

func TestPrefixesThatCanHaveTheSameKeysOverlap(t *testing.T) {
	t.Parallel()
	client, other := dial(t, standalone(t)), dial(t, standalone(t))
	for _, tc := range []struct {
		a, b   string // prefixes
		sa, b2 string // scopes
		want   bool
	}{
		{"idem:", "idem:", "x", "x", true},
		{"idem:", "idem:", "x", "y", false},
		{"idem:", "other:", "x", "x", false},
		{"idem:", "idem:eu:", "x", "x", false},   // no length begins with a letter
		{"idem:", "idem:8:", "x", "y", true},     // "8:" and "1:y:i" look like a scope of 8 bytes
		{"idem:", "idem:1", "x", "y", true},      // "1" and "2:…" look like a scope of 12 bytes
		{"idem:", "idem:25", "x", "y", true},     // "25" and "6:…" look like a scope of 256 bytes
		{"idem:", "idem:26", "x", "y", false},    // a scope has at most 256 bytes
		{"idem:", "idem:2026:", "x", "y", false}, // the same
		{"idem:", "idem:0", "x", "y", false},     // no length begins with 0
		{"idem:", "idem:{1}", "x", "y", false},
		{"idem:", "idem:256:", "x", "y", true},
		{"a:", "8:b:", "x", "y", false},    // neither prefix extends the other
		{"idem:", "idem", "x", "x", false}, // no length begins with a colon
	} {
		a, err := idemredis.New(client, idemredis.WithPrefix(tc.a))
		testenv.Must(t, err)
		for _, c := range []rueidis.Client{client, other} {
			b, err := idemredis.New(c, idemredis.WithPrefix(tc.b))
			testenv.Must(t, err)
			if got := a.Overlaps(driver.OverlapParams{Scope: tc.sa, Other: b, OtherScope: tc.b2}).Overlap; got != tc.want {
				t.Errorf("prefix %q with scope %q and prefix %q with scope %q overlap: %v, want %v", tc.a, tc.sa, tc.b, tc.b2, got, tc.want)
			}
			if got := b.Overlaps(driver.OverlapParams{Scope: tc.b2, Other: a, OtherScope: tc.sa}).Overlap; got != tc.want {
				t.Errorf("%q and %q overlap: %v, want %v", tc.b, tc.a, got, tc.want)
			}
		}
	}
}

func TestStoresOnDifferentServersDoNotOverlap(t *testing.T) {
	t.Parallel()
	a, err := idemredis.New(dial(t, standalone(t)))
	testenv.Must(t, err)
	b, err := idemredis.New(spawn(t).dial())
	testenv.Must(t, err)
	if a.Overlaps(driver.OverlapParams{Scope: "x", Other: b, OtherScope: "x"}).Overlap {
		t.Error("stores on two servers overlap")
	}
}

func TestOptionsAreChecked(t *testing.T) {
	t.Parallel()
	client := dial(t, standalone(t))
	for what, o := range map[string]idemredis.Option{
		"nil":                      nil,
		"an empty prefix":          idemredis.WithPrefix(""),
		"an outcome of 0 bytes":    idemredis.WithMaxOutcome(0),
		"too large an outcome":     idemredis.WithMaxOutcome(idemredis.DefaultMaxOutcome + 1),
		"no replicas":              idemredis.WithWaitReplicas(0, 1e9),
		"a timeout without a unit": idemredis.WithWaitReplicas(1, 100),
		"a timeout of 0":           idemredis.WithWaitAOF(0),
		"risk 0":                   idemredis.WithAcceptedRisk(0),
		"an unknown risk":          idemredis.WithAcceptedRisk(3),
	} {
		if s, err := idemredis.New(client, o); err == nil || s != nil {
			t.Errorf("%s: New = %v, %v; want an error", what, s, err)
		}
	}
	if s, err := idemredis.New(nil); err == nil || s != nil {
		t.Errorf("no client: New = %v, %v; want an error", s, err)
	}
	if s, err := idemredis.NewWithClient(nil); err == nil || s != nil {
		t.Errorf("no client: NewWithClient = %v, %v; want an error", s, err)
	}
}
