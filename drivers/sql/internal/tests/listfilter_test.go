package tests_test

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// firstCursor starts a list at its beginning, but not as a first page, which may read all of a
// small table.
var firstCursor = driver.Key{}.String()

// fillScopes stores 200 completed records, whose IDs are 000 to 199 in one scope, or 000 and 001 in
// each of 100 scopes.
func (o *outboxTable) fillScopes(scopes int) {
	o.t.Helper()
	op := stores.Operation(o.t, "pay", o.Driver, idem.AtMostOnce)
	for i := range 200 {
		scope := idem.WithScope(fmt.Sprint("user ", i%scopes))
		testenv.Must(o.t, idem.Do(o.t.Context(), fmt.Sprintf("%03d", i/scopes), nothingToDo, idem.On(op), scope))
	}
}

func nothingToDo(context.Context) error { return nil }

func TestFilteredPageExaminesOnlyItsWindow(t *testing.T) {
	t.Parallel()
	allstores.Each(t, []testenv.Name{testenv.Postgres, testenv.MySQL, testenv.MariaDB}, func(t *testing.T, name testenv.Name) {
		t.Helper()
		for _, scopes := range []int{1, 100} {
			o := newOutboxTable(t, name)
			o.fillScopes(scopes)
			lister, _ := driver.As[driver.Lister](o.Driver)

			for _, p := range []driver.ListParams{{ID: "absent"}, {IDPart: "absent"}, {SkipCompleted: true}} {
				p.Limit = 2
				p.After = firstCursor
				var page driver.ListResult
				var err error
				rows := o.reads(func() { page, err = lister.List(t.Context(), p) })
				if err != nil || rows > 60 || len(page.Records) > 0 || page.Next == "" {
					t.Errorf("%d scopes, %+v: got %+v and %v after %d reads, want only a cursor after at most 60", scopes, p, page, err, rows)
				}
			}
		}
	})
}

func TestFilteredPagesFindARecordAtEveryPlaceInAWindow(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.Databases, func(t *testing.T, name testenv.Name) {
		t.Helper()
		o := newOutboxTable(t, name)
		o.fillScopes(1)

		for i := range 45 { // two windows, and their neighbors
			id := fmt.Sprintf("%03d", i)
			for _, p := range []driver.ListParams{{ID: id}, {IDPart: id}} {
				p.Limit = 2
				p.After = firstCursor
				if ids, pages := o.listIDs(p); !slices.Equal(ids, []string{id}) || pages > 12 {
					t.Errorf("%+v: got %q in %d pages, want that ID in at most 12", p, ids, pages)
				}
			}
		}
	})
}

func TestOnlyTheFirstPageReadsAllOfASmallTableOnPostgres(t *testing.T) {
	t.Parallel()
	o := newOutboxTable(t, testenv.Postgres)
	o.fillScopes(100)

	if ids, pages := o.listIDs(driver.ListParams{ID: "absent", Limit: 2}); len(ids) > 0 || pages != 1 {
		t.Errorf("got %q in %d pages, want one empty page", ids, pages)
	}
	var ids []string
	rows := o.reads(func() { ids, _ = o.listIDs(driver.ListParams{ID: "001", Limit: 2}) })
	if len(ids) != 100 || rows > 2000 {
		t.Errorf("got %d records after %d reads, want 100 without reading 200 rows for each of the 50 pages", len(ids), rows)
	}
}

func TestListOfOneScopeDoesNotReadTheWholeTable(t *testing.T) {
	t.Parallel()
	o := newOutboxTable(t, testenv.Postgres)
	o.fillScopes(100)

	p := driver.ListParams{Scope: "1", SkipCompleted: true, Limit: 2} // it sorts before the other scopes
	if rows := o.reads(func() { o.listIDs(p) }); rows > 60 {
		t.Errorf("got %d reads, want at most 60", rows)
	}
}

func (o *outboxTable) listIDs(p driver.ListParams) (ids []string, pages int) {
	o.t.Helper()
	lister, _ := driver.As[driver.Lister](o.Driver)
	for {
		page, err := lister.List(o.t.Context(), p)
		testenv.Must(o.t, err)
		pages++
		for i := range page.Records {
			ids = append(ids, page.Records[i].Key.ID)
		}
		if page.Next == "" {
			return ids, pages
		}
		p.After = page.Next
	}
}
