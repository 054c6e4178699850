package tests_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
)

var serverFilters = traits.NewHolder(traits.Traits{FiltersLists: true, FiltersFailedJobs: true})

func listed(t *testing.T, d driver.Driver, p admin.ListParams) admin.Page {
	t.Helper()
	page, err := admin.New(d, ignore).List(t.Context(), p)
	testenv.Must(t, err)
	return page
}

func TestKeyIsSimilarIfItHasTheTypedTextAsAWholePart(t *testing.T) {
	t.Parallel()
	x, y := func(n int) string { return strings.Repeat("x", n) }, func(n int) string { return strings.Repeat("y", n) }
	for i, c := range []struct {
		key, typed string
		want       bool
	}{
		{"p7", ` "p7" `, true},
		{" p7 ", "p7", true},
		{"p77", "p7", false},
		{" ", `""`, false},
		{idem.JoinKey("ann", ""), `""`, false},
		{idem.JoinKey("ann", "p7"), "ann", true},
		{idem.JoinKey("ann", "p7"), "p7", true},
		{idem.JoinKey("ann", "p7"), "3:ann,2:p7", true},
		{idem.JoinKey("ann", "p77"), "p7", false},
		{idem.JoinKey("ann", idem.JoinKey("p7", "1")), "p7", true},

		// These only begin like a joined key.
		{"2:p7", "p7", false},
		{"2:p7;", "p7", false},
		{"2:p7,-1:x,", "p7", false},
		{"2:p7,x:,", "p7", false},

		// These are typed as the tools show them.
		{"p\x007", `p\x007`, true},
		{"p\\\x007", `p\\x007`, true},
		{idem.JoinKey("ann", "p\t7"), `p\t7`, true},
		{"p7", `p\t7`, false},
		{"p\ufffd7", "p\xff7", false},

		// These lose their ends when they're stored.
		{idem.JoinKey("ann", x(300)), "ann", true},
		{idem.JoinKey("ann", x(300)), x(300), true},
		{idem.JoinKey("ann", x(300)), x(301), false},
		{idem.JoinKey("ann", x(300)), x(40) + y(260), false},
		{idem.JoinKey("ann", x(300)), "an", false},
		{idem.JoinKey(idem.JoinKey("ann", x(300))), "ann", true},
		{idem.JoinKey(x(175), x(300)), x(300), false}, // too little is left of that part
	} {
		page := listed(t, holding(t, unknownAt(keyIn("payments", c.key))), admin.ListParams{Key: c.typed})
		if got := len(page.Similar) == 1; got != c.want || len(page.Records) != 0 {
			t.Errorf("%d: %q finds %d equal and %d similar keys, want %q as a similar one: %t", i, c.typed, len(page.Records), len(page.Similar), c.key, c.want)
		}
	}
}

func TestSimilarKeysFollowAnEqualOneOrElseAreOfferedInsteadOfIt(t *testing.T) {
	t.Parallel()
	records := []driver.Record{unknownAt(keyIn("payments", "other"))}
	for i := range admin.DefaultLimit + 1 {
		records = append(records, unknownAt(keyIn("payments", idem.JoinKey(strconv.Itoa(i), "p7"))))
	}
	equal := succeededWith(t, keyIn("payments", "p7"), "bool", true)

	for _, abilities := range []traits.Holder{{}, serverFilters} {
		without := &staged{fullStore: holding(t, records...), Holder: abilities}
		with := &staged{fullStore: holding(t, append(records, equal)...), Holder: abilities}
		p := admin.ListParams{Key: "p7", Scan: admin.ScanAll}
		if page := listed(t, without, p); len(page.Similar) != admin.DefaultLimit || page.FoundSimilar != admin.DefaultLimit+1 {
			t.Errorf("got %d of %d similar keys, want all but one", len(page.Similar), page.FoundSimilar)
		}
		if page := listed(t, with, p); !slices.Equal(keysOf(page.Records), []string{"p7"}) || page.Similar != nil {
			t.Errorf("got %q and the similar %q, want only the equal key", keysOf(page.Records), keysOf(page.Similar))
		}

		p.SimilarKeys = true
		page := listed(t, with, p)
		if r := page.Records; page.Found != admin.DefaultLimit+2 || r[0].Key != "p7" || r[0].HasSimilarKey || !r[1].HasSimilarKey {
			t.Errorf("got %d keys that begin with %q, want the equal key and then all similar ones", page.Found, keysOf(r))
		}
	}
}

func TestSearchFindsAKeyWhoseTextWasCutOff(t *testing.T) {
	t.Parallel()
	key := strings.Repeat(" ", 300) + "p7"
	if page := listed(t, holding(t, unknownAt(keyIn("payments", key))), admin.ListParams{Key: key, Scan: admin.ScanAll}); page.Found != 1 {
		t.Errorf("found %d records, want 1", page.Found)
	}
}

func TestPeriodSelectsTheRecordsWithARunThatMayFallIntoIt(t *testing.T) {
	t.Parallel()
	ran := func(key string, first, last time.Duration) driver.Record {
		r := unknownAt(keyIn("payments", key))
		r.Generation, r.ClaimedAt = noon.Add(first).UnixMicro(), noon.Add(last)
		return r
	}
	d := holding(t, ran("before", -time.Second, -time.Second), ran("around", -time.Hour, 2*time.Hour), ran("within", 0, 0), ran("after", time.Hour, time.Hour))
	got := keysOf(listed(t, d, admin.ListParams{Since: noon, Until: noon.Add(time.Hour)}).Records)
	if want := []string{"around", "within"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTimeIsInUTCOrADurationAgo(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for text, want := range map[string]time.Time{
			"3h": time.Now().Add(-3 * time.Hour), "2027-01-05 12:00": noon, "2027-01-05T13:00+01:00": noon, "-3h": {}, "Tuesday": {},
			"2d": time.Now().Add(-48 * time.Hour), "1d12h": time.Now().Add(-36 * time.Hour), "1d-3h": {}, "2days": {},
		} {
			if got, err := admin.ParseTime(text); !got.Equal(want) || (err != nil) != want.IsZero() {
				t.Errorf("%s: got %v and %v, want %v, or an error if that's zero", text, got, err, want)
			}
		}
	})
}
