package tests_test

import (
	"math"
	"testing"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

// Every partition numbers its rows from the start, so the locked rows share their ctids with
// unlocked ones.
func TestPurgeOfPartitionsKeepsItsLimitAndSkipsLockedRows(t *testing.T) {
	t.Parallel()
	s := servers["postgres"]
	b := s.open(t)
	b.alter(partitionByHash)
	b.alter(archiveByRule)
	t.Cleanup(func() { b.alter(dropArchive) })
	const expired, limit = 60, 7
	b.expired(s, expired)
	b.wantPurged(limit, limit)

	tx := b.db.MustBegin()
	defer func() { _ = tx.Rollback() }()
	var locked []string
	testenv.Must(t, tx.Select(&locked, "SELECT id FROM "+b.table+"_1 FOR UPDATE"))
	b.wantPurged(math.MaxInt, expired-limit-len(locked))

	var archived int
	testenv.Must(t, b.db.Get(&archived, "SELECT count(*) FROM "+b.table+"_archive"))
	if want := expired - len(locked); archived != want {
		t.Errorf("the rule archived %d rows, want %d", archived, want)
	}
}

// A child table shares no unique key with its parent, so a live row can match an expired one in
// both its key and its ctid.
func TestPurgeKeepsALiveRecordWhoseArchivedCopyExpired(t *testing.T) {
	t.Parallel()
	b := servers["postgres"].open(t)
	b.mustClaim(claimOf("k"), driver.DecisionClaimed)
	b.alter(`CREATE TABLE {table}_archive (LIKE {table});
		INSERT INTO {table}_archive TABLE {table};
		ALTER TABLE {table}_archive ALTER purge_at TYPE bigint USING 1, INHERIT {table}`)
	t.Cleanup(func() { b.alter(dropArchive) })

	b.wantPurged(10, 1)
	b.mustClaim(claimOf("k"), driver.DecisionInFlight)
}
