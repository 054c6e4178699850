package tests_test

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/sqlite"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// addOpenIndex runs the statement that the monitoring guide shows for the table's server.
func (o *outboxTable) addOpenIndex() {
	o.t.Helper()
	guide, err := os.ReadFile("../../../../docs/how-to/operate.md")
	testenv.Must(o.t, err)
	server := map[testenv.Name]string{testenv.Postgres: "PostgreSQL", testenv.SQLite: "SQLite"}[o.name]
	match := regexp.MustCompile(`-- ` + server + `\n(CREATE INDEX [^;]+);`).FindSubmatch(guide)
	if match == nil {
		o.t.Fatalf("the guide has no index for %s", server)
	}

	// CONCURRENTLY would wait for the transactions of all other tests.
	o.exec(strings.NewReplacer("idem_records", "{table}", " CONCURRENTLY", "").Replace(string(match[1])))
}

// addPayouts makes calls with and without a scope. Every fourth one leaves an unknown outcome, and
// it returns their keys.
func addPayouts(t *testing.T, op *idem.Operation, calls int) (unknown []string) {
	t.Helper()
	for i := range calls {
		key := fmt.Sprintf("%s-%03d", op.Alias(), i)
		opts := []idem.ExecuteOption{idem.On(op)}
		if i%3 > 0 {
			opts = append(opts, idem.WithScope("tenant "+strconv.Itoa(i%3)))
		}
		var failure error
		if i%4 == 0 {
			failure = context.DeadlineExceeded
			unknown = append(unknown, key)
		}
		_ = idem.Do(t.Context(), key, func(context.Context) error { return failure }, opts...)
	}
	return unknown
}

func wantUnknownKeys(t *testing.T, op *idem.Operation, want []string) {
	t.Helper()
	var got []string
	for u, err := range op.Unknown(t.Context()) {
		testenv.Must(t, err)
		got = append(got, u.Key)
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("got the unknown outcomes %q, want %q", got, want)
	}
}

// uncompletedKeys lists a key space in pages of two records.
func (o *outboxTable) uncompletedKeys(keySpace string) (keys []driver.Key) {
	o.t.Helper()
	lister, _ := driver.As[driver.Lister](o.Driver)
	p := driver.ListParams{KeySpace: keySpace, SkipCompleted: true, Limit: 2}
	for {
		page, err := lister.List(o.t.Context(), p)
		testenv.Must(o.t, err)
		for i := range page.Records {
			keys = append(keys, page.Records[i].Key)
		}
		if page.Next == "" {
			return keys
		}
		p.After = page.Next
	}
}

func TestOpenIndexCanBeAddedAndDroppedWithoutChangingAnyList(t *testing.T) {
	t.Parallel()
	allstores.Each(t, []testenv.Name{testenv.Postgres, testenv.SQLite}, func(t *testing.T, name testenv.Name) {
		t.Helper()
		o := newOutboxTable(t, name)
		op := stores.Operation(t, "pay", o.Driver, idem.AtMostOnce)
		unknown := addPayouts(t, op, 24)
		addPayouts(t, stores.Operation(t, "pay2", o.Driver, idem.AtMostOnce), 12)
		wantUnknownKeys(t, op, unknown)
		want := o.uncompletedKeys("pay")

		o.addOpenIndex()
		wantUnknownKeys(t, op, unknown)
		if got := o.uncompletedKeys("pay"); !slices.Equal(got, want) {
			t.Errorf("got %q with the index, want %q", got, want)
		}
		testenv.Must(t, stores.Operation(t, "pay", o.Driver, idem.AtLeastOnce).Verify(t.Context()))

		o.exec("DROP INDEX {table}_open")
		wantUnknownKeys(t, op, unknown)
	})
}

func TestOnlyListsReadTheOpenIndexOnPostgres(t *testing.T) {
	t.Parallel()
	o := newOutboxTable(t, testenv.Postgres)
	o.addOpenIndex()
	op := stores.Operation(t, "pay", o.Driver, idem.AtMostOnce)

	// Statistics from a time when the index was empty make it look cheapest to the planner.
	for i := range 200 {
		testenv.Must(t, idem.Do(t.Context(), strconv.Itoa(i), func(context.Context) error { return nil }, idem.On(op)))
	}
	o.exec("VACUUM ANALYZE {table}")
	unknown := addPayouts(t, op, 24)
	addPayouts(t, stores.Operation(t, "retried", o.Driver, idem.AtLeastOnce), 24)
	addPayouts(t, stores.Operation(t, "transacted", o.Driver, idem.ExactlyOnce), 24)

	o.readSoFar() // flushes the counters
	var scans int
	testenv.Must(t, o.DB.Get(&scans, "SELECT idx_scan FROM pg_stat_user_indexes WHERE indexrelname = $1", o.table+"_open"))
	if scans != 0 {
		t.Errorf("calls scanned the index %d times, want 0", scans)
	}

	if rows := o.reads(func() { wantUnknownKeys(t, op, unknown) }); rows > 40 {
		t.Errorf("listing %d unknown outcomes read %d rows, want none of the 200 finished ones", len(unknown), rows)
	}
}

func TestSQLiteListsFromTheOpenIndexWithoutSorting(t *testing.T) {
	t.Parallel()
	o := newOutboxTable(t, testenv.SQLite)
	o.addOpenIndex()
	var plan []struct {
		ID      int    `db:"id"`
		Parent  int    `db:"parent"`
		NotUsed int    `db:"notused"`
		Detail  string `db:"detail"`
	}
	list := sqlite.Dialect.Statement(stmt.ListOpen, o.table).SQL
	testenv.Must(t, o.DB.Select(&plan, "EXPLAIN QUERY PLAN "+list, 1, []byte("scope"), []byte("id"), 50))
	if len(plan) != 1 || !strings.Contains(plan[0].Detail, "SEARCH") || !strings.Contains(plan[0].Detail, o.table+"_open") {
		t.Errorf("got the plan %+v, want one search of the index", plan)
	}
}
