package tests_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func keysOf(records []admin.Record) (keys []string) {
	for _, r := range records {
		keys = append(keys, r.Key)
	}
	return keys
}

func TestUnknownAndStuckRecordsAreListedFirstAndTheOldestOfThemFirst(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, s := memory(t)
		op := stores.Operation(t, "payments", d, idem.AtMostOnce)
		for _, key := range []string{"succeeded", "z unknown", "a stuck", "unknown", "running"} {
			switch key {
			case "succeeded":
				run(t, op, key, nil)
			case "a stuck":
				claim(t, d, key, driver.ClaimParams{Lease: time.Second, OnLapse: driver.TakeOver, Guarantee: driver.AtLeastOnce})
			case "running":
				claim(t, d, key, driver.ClaimParams{Lease: time.Hour, OnLapse: driver.TakeOver, Guarantee: driver.AtLeastOnce})
			default:
				run(t, op, key, context.DeadlineExceeded)
			}
			time.Sleep(time.Minute)
		}
		page, err := s.List(t.Context(), admin.ListParams{})
		testenv.Must(t, err)
		if got := keysOf(page.Records); !slices.Equal(got, []string{"z unknown", "unknown", "a stuck", "running", "succeeded"}) {
			t.Errorf("%q", got)
		}
		for _, r := range page.Records {
			if !strings.HasSuffix(r.Key, string(r.Status)) {
				t.Errorf("%s is shown as %s", r.Key, r.Status)
			}
		}
	})
}

func TestPagesHaveEachRecordOnceAndSayIfMoreUrgentOnesMayFollow(t *testing.T) {
	t.Parallel()
	d, s := memory(t)
	op := stores.Operation(t, "payments", d, idem.AtLeastOnce)
	for i := range 1203 {
		run(t, op, fmt.Sprint("pay-", i), nil)
	}
	seen := map[string]bool{}
	p, pages, partial := admin.ListParams{Limit: 100, Scan: 500}, 0, 0
	for {
		page, err := s.List(t.Context(), p)
		testenv.Must(t, err)
		for _, key := range keysOf(page.Records) {
			if seen[key] {
				t.Fatal(key, "is on two pages")
			}
			seen[key] = true
		}
		if pages++; page.Partial {
			partial++
		}
		if p.After, p.Scan = page.Next, 0; p.After == "" {
			break
		}
	}
	if len(seen) != 1203 || pages != 13 || partial != 10 {
		t.Errorf("%d records on %d pages, %d of them partial", len(seen), pages, partial)
	}
	all, err := s.List(t.Context(), admin.ListParams{Limit: 3, Scan: admin.ScanAll})
	testenv.Must(t, err)
	if all.Partial || all.Found != 1203 || len(all.Records) != 3 {
		t.Errorf("%+v", all)
	}
	if _, err := s.List(t.Context(), admin.ListParams{After: "x"}); err == nil {
		t.Error("List accepts an After that no page has returned")
	}
}

func TestPagesContinueAfterAKeyThatIsNotText(t *testing.T) {
	t.Parallel()
	d, s := memory(t)
	op := stores.Operation(t, "payments", d, idem.AtLeastOnce)
	const records = 600 // more than one batch
	for i := range records {
		run(t, op, fmt.Sprint("\x80", i), nil)
	}

	first, err := s.List(t.Context(), admin.ListParams{Limit: records, Scan: 500})
	testenv.Must(t, err)
	second, err := s.List(t.Context(), admin.ListParams{Limit: records, After: first.Next})
	testenv.Must(t, err)
	if got := len(first.Records) + len(second.Records); got != records {
		t.Errorf("the pages have %d records, want %d", got, records)
	}
}

func TestRecordsAreFoundByOperationStatusAndKey(t *testing.T) {
	t.Parallel()
	d, s := memory(t)
	payments, refunds := stores.Operation(t, "payments", d, idem.AtLeastOnce), stores.Operation(t, "refunds", d, idem.AtLeastOnce)
	digits := stores.Operation(t, "1:a,", d, idem.AtLeastOnce)
	long := strings.Repeat("é", 200)
	run(t, payments, "a", nil)
	run(t, payments, "b", errDeclined, idem.WithScope("tenant 7"), idem.WithScope("POST /pay"))
	run(t, payments, long, nil, idem.WithScope(long))
	run(t, refunds, "a", nil)
	run(t, digits, "a", nil)
	_, err := idem.Execute(t.Context(), "c", func(ctx context.Context) (int, error) {
		return idem.Step(ctx, "charge", func(context.Context) (int, error) { return 1, nil })
	}, idem.On(payments))
	testenv.Must(t, err)

	for _, row := range []struct {
		ask  admin.ListParams
		want int
	}{
		{admin.ListParams{}, 6}, // the record of the step is left out
		{admin.ListParams{Operation: "payments"}, 4},
		{admin.ListParams{Operation: "pay"}, 0},
		{admin.ListParams{Operation: "1:a,"}, 1},
		{admin.ListParams{Status: admin.Failed}, 1},
		{admin.ListParams{Key: "a"}, 3},
		{admin.ListParams{Key: long}, 1},
		{admin.ListParams{Key: "a", Operation: "refunds", Status: admin.Succeeded}, 1},
	} {
		page, err := s.List(t.Context(), row.ask)
		testenv.Must(t, err)
		if len(page.Records) != row.want {
			t.Errorf("%+v finds %q, want %d", row.ask, keysOf(page.Records), row.want)
		}
		for _, r := range page.Records { // the names that a list shows can be used to find the record
			if admin.KeyOf(r.Name) != r.Stored {
				t.Errorf("%+v is stored as %v, not as %v", r.Name, r.Stored, admin.KeyOf(r.Name))
			}
		}
	}
	page, err := s.List(t.Context(), admin.ListParams{Key: "b"})
	testenv.Must(t, err)
	if n := page.Records[0].Name; n.Operation != "payments" || !slices.Equal(n.Scopes, []string{"tenant 7", "POST /pay"}) {
		t.Errorf("%+v", n)
	}
}
