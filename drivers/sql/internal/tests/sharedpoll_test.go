package tests_test

import (
	"strconv"
	"testing"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/suites/backlog"
)

func TestSharedPollFindsExactlyTheIdleScopes(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.Databases, func(t *testing.T, name testenv.Name) {
		t.Helper()
		store := newOutboxTable(t, name).Driver
		resumer, _ := driver.As[driver.Resumer](store)
		backlog.FillScopes(t, store).WantExactPoll(t, resumer)
	})
}

func TestSharedPollHidesNoKeyBehindAnotherOperationsBacklog(t *testing.T) {
	t.Parallel()
	store := setup(t)
	for i := range 600 {
		job := claimOf(strconv.Itoa(i))
		job.Input = []byte("500")
		backlog.Fail(t, store.Store, &job)
	}
	backlog.FillScopes(t, store.Store).Poll(t, store.Store)
}

func TestSharedPollReadsOnlyTheRecordsThatAreDue(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it fills a large table")
	allstores.Each(t, withRowLocks, func(t *testing.T, name testenv.Name) {
		t.Helper()
		o := newOutboxTable(t, name)
		resumer, _ := driver.As[driver.Resumer](o.Driver)
		scopes := backlog.FillScopes(t, o.Driver)
		o.analyze = true
		o.copy(100) // these are due, so the server's statistics expect the poll to find many
		o.exec("UPDATE {table} SET purge_at = purge_at - 86400000000 WHERE purge_at < 0")

		scopes.Idle = scopes.All
		var idle []string
		if reads := o.reads(func() { idle = scopes.Poll(t, resumer) }); reads > 20 || len(idle) != len(scopes.All) {
			t.Errorf("the poll read %d rows, and found %d of %d scopes idle", reads, len(idle), len(scopes.All))
		}
	})
}
