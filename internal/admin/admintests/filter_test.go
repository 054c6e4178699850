package admintests_test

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
	"github.com/idem-go/idem/internal/testenv/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// smallPages lists a SQL store in pages of a few rows, and counts the records that it returns.
type smallPages struct {
	*idemsql.Store

	limit      int
	unfiltered bool // as a driver that ignores KeySpace and SkipCompleted
	listed     int
}

func (d *smallPages) List(ctx context.Context, p driver.ListParams) (driver.ListResult, error) {
	p.Limit = d.limit
	if d.unfiltered {
		p.KeySpace = ""
		p.SkipCompleted = false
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
