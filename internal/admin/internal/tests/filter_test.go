package tests_test

import (
	"context"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// smallPages lists a SQL store in pages of a few rows, and counts the records that it returns.
type smallPages struct {
	*idemsql.Store

	limit      int
	unfiltered bool // as a driver that ignores the optional filters
	listed     int
}

func (d *smallPages) List(ctx context.Context, p driver.ListParams) (driver.ListResult, error) {
	p.Limit = d.limit
	if d.unfiltered {
		p.KeySpace = ""
		p.SkipCompleted = false
		p.ID = ""
		p.IDPart = ""
	}
	res, err := d.Store.List(ctx, p)
	d.listed += len(res.Records)
	return res, err
}

// fillRandomly gives each operation records in several scopes, with several statuses. Most of them
// are completed.
func fillRandomly(t *testing.T, d driver.Driver, operations []string) {
	t.Helper()
	random := rand.New(rand.NewPCG(1, 2))
	scopes := [][]string{nil, {"tenant"}, {strings.Repeat("s", 300)}}
	for _, operation := range operations {
		op := stores.Operation(t, idem.Alias(operation), d, idem.AtMostOnce)
		announce, err := idem.Later(stores.Operation(t, idem.Alias(operation), d, idem.AtLeastOnce), "announce", idem.KeyOf(strings.Clone),
			func(context.Context, string) error { return nil })
		testenv.Must(t, err)
		testenv.Must(t, announce(t.Context(), "event"))

		for i := range 20 {
			name := admin.Name{Operation: operation, Scopes: scopes[i%len(scopes)], Key: strconv.Itoa(i)}
			var opts []idem.ExecuteOption
			for _, scope := range name.Scopes {
				opts = append(opts, idem.WithScope(scope))
			}
			p := driver.ClaimParams{
				Key: admin.KeyOf(name), Token: stores.NewToken(), Format: 1, Retention: time.Hour,
				Guarantee: driver.AtMostOnce, OnLapse: driver.Uncertain, Lease: time.Millisecond,
			}
			switch random.IntN(8) {
			case 0:
				run(t, op, name.Key, context.DeadlineExceeded, opts...)
			case 1: // the outcome becomes unknown without a write
				_, err = d.Claim(t.Context(), p)
			case 2:
				p.Lease = time.Hour
				_, err = d.Claim(t.Context(), p)
			default:
				run(t, op, name.Key, nil, opts...)
			}
			testenv.Must(t, err)
		}
	}
	time.Sleep(5 * time.Millisecond) // longer than the short leases
}

func TestFiltersOfTheDriverChangeNoList(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.Databases, func(t *testing.T, name testenv.Name) {
		t.Helper()
		d, _ := allstores.SQL(t, name)
		operations := []string{"pay", "pays", "events", "2fa"}
		fillRandomly(t, d, operations)
		all := admin.New(&smallPages{Store: d.(*idemsql.Store), limit: 1000, unfiltered: true}, ignore)

		for _, operation := range append(operations, "", "pa", "zzz", strings.Repeat("o", 300)) {
			for i, status := range append(admin.Statuses(), "") {
				p := admin.ListParams{Operation: operation, Status: status, Limit: 1000, Scan: admin.ScanAll}
				want, err := all.List(t.Context(), p)
				testenv.Must(t, err)
				limit := 1 + i%7
				got, err := admin.New(&smallPages{Store: d.(*idemsql.Store), limit: limit}, ignore).List(t.Context(), p)
				testenv.Must(t, err)

				same := func(a, b admin.Record) bool { return a.Stored == b.Stored && a.Status == b.Status }
				if !slices.EqualFunc(got.Records, want.Records, same) || got.Backlog != want.Backlog || got.Partial {
					t.Errorf("%+v in pages of %d found %q and %+v, want %q and %+v",
						p, limit, keysOf(got.Records), got.Backlog, keysOf(want.Records), want.Backlog)
				}
			}
		}
	})
}

func TestFiltersFindRecordsBehindManyOthersWithoutGettingThese(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.Databases, func(t *testing.T, name testenv.Name) {
		t.Helper()
		d, _ := allstores.SQL(t, name)
		events := stores.Operation(t, "events", d, idem.AtLeastOnce)
		for i := range 100 {
			run(t, events, strconv.Itoa(i), nil)
		}
		payments := stores.Operation(t, "payments", d, idem.AtMostOnce)
		run(t, payments, "scoped", context.DeadlineExceeded, idem.WithScope("tenant")) // sorts before the events
		run(t, payments, "plain", context.DeadlineExceeded)

		for _, p := range []admin.ListParams{{Operation: "payments"}, {Status: admin.Unknown}} {
			lister := &smallPages{Store: d.(*idemsql.Store), limit: 2} // the default scan of such pages would end among the events
			page, err := admin.New(lister, ignore).List(t.Context(), p)
			testenv.Must(t, err)
			if len(page.Records) != 2 || page.Partial || lister.listed != 2 {
				t.Errorf("%+v found %q among %d records, partial: %v; want both payments among 2", p, keysOf(page.Records), lister.listed, page.Partial)
			}
		}
	})
}

func TestFiltersOfTheDriverChangeNoSearch(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("k", 300)
	stored := []string{
		"42", "142", "42,", " 43 ", idem.JoinKey("order", "44"), "45%", "45a", "É", "é", "k\x00", "\xff", `a\b`, "line\n", long, long + "2",
	}
	typed := append([]string{"43", `"42"`, " 42", "44", "4", "45_", "45A", "2:44", " ", `"` + long + `"`, "hex:ff", `line\n`, "absent"}, stored...)

	allstores.Each(t, allstores.Databases, func(t *testing.T, name testenv.Name) {
		t.Helper()
		d, _ := allstores.SQL(t, name)
		for _, operation := range []idem.Alias{"pay", "pays"} {
			op := stores.Operation(t, operation, d, idem.AtMostOnce)
			for _, key := range stored {
				run(t, op, key, nil)
				run(t, op, key, context.DeadlineExceeded, idem.WithScope("tenant"))
			}
		}
		all := admin.New(&smallPages{Store: d.(*idemsql.Store), limit: 1000, unfiltered: true}, ignore)

		found, similar := 0, 0
		for i, key := range typed {
			for _, p := range []admin.ListParams{{}, {Operation: "pay", KeyAsShown: true}, {Status: admin.Unknown}, {Status: admin.Failed}} {
				p.Key = key
				p.Scan = admin.ScanAll
				want, err := all.List(t.Context(), p)
				testenv.Must(t, err)
				got, err := admin.New(&smallPages{Store: d.(*idemsql.Store), limit: 1 + i%5}, ignore).List(t.Context(), p)
				testenv.Must(t, err)

				same := func(a, b admin.Record) bool { return a.Stored == b.Stored }
				wantSimilar := slices.DeleteFunc(want.Similar, func(r admin.Record) bool { return p.Status == admin.Unknown && r.Status != p.Status })
				if !slices.EqualFunc(got.Records, want.Records, same) || !slices.EqualFunc(got.Similar, wantSimilar, same) {
					t.Errorf("%+v found %q and suggested %q, want %q and %q",
						p, keysOf(got.Records), keysOf(got.Similar), keysOf(want.Records), keysOf(wantSimilar))
				}
				found += len(got.Records)
				similar += len(got.Similar)
			}
		}
		if found == 0 || similar == 0 {
			t.Errorf("the searches found %d records and suggested %d, want some of each", found, similar)
		}
	})
}

func TestSearchDownloadsOnlyTheKeyOrElseTheKeysThatContainIt(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.Databases, func(t *testing.T, name testenv.Name) {
		t.Helper()
		d, _ := allstores.SQL(t, name)
		op := stores.Operation(t, "payments", d, idem.AtLeastOnce)
		for i := range 50 {
			run(t, op, strconv.Itoa(i), nil, idem.WithScope("user "+strconv.Itoa(i)))
		}

		for key, want := range map[string]int{"1": 1, `"42"`: 1, "absent": 0} {
			lister := &smallPages{Store: d.(*idemsql.Store), limit: 2}
			page, err := admin.New(lister, ignore).List(t.Context(), admin.ListParams{Key: key, Scan: admin.ScanAll})
			testenv.Must(t, err)
			if shown := len(page.Records) + len(page.Similar); shown != want || lister.listed != want {
				t.Errorf("searching for %s showed %d records and downloaded %d, want %d", key, shown, lister.listed, want)
			}
		}
	})
}
