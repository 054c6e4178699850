package sqltest_test

import (
	"math"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

// Every partition numbers its rows from the start, so the locked rows share their ctids with unlocked ones.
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

// A child table shares no unique key with its parent, so a live row can match an expired one in both its key and its ctid.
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

func TestTriggerInTheUpgradeStepsKeepsOldPurgesFromDeletingLiveRows(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../../docs/upgrading.md")
	testenv.Must(t, err)
	trigger := regexp.MustCompile(`(?s)CREATE FUNCTION idem_keep.*EXECUTE FUNCTION idem_keep\(\)`).FindString(string(page))
	s := servers["postgres"]
	b := s.open(t)
	b.alter(partitionByHash)

	// Of every five rows, one has expired, and the others stand for an outcome, a job, a step, and a record that never expires.
	b.expired(s, 100)
	b.alter(alterTable + "ALTER purge_at TYPE bigint USING (ARRAY[1, 9e15, -1, 4.1e18, NULL])[CAST(encode(id, 'escape') AS int) % 5 + 1]")

	b.alter(strings.NewReplacer("idem_records", "{table}", "idem_keep", "{table}_keep").Replace(trigger))
	t.Cleanup(func() { b.alter("DROP FUNCTION {table}_keep CASCADE") })
	b.alter("DELETE FROM {table} WHERE ctid = ANY (ARRAY(SELECT ctid FROM {table} WHERE purge_at = 1))")
	if left := b.allRows(t); left != 80 {
		t.Errorf("an old purge left %d rows, want the 80 live ones", left)
	}

	// If the trigger kept a commit mark that a call only inserted as a probe, a retry would take the key for paid.
	b.alter("DELETE FROM {table} WHERE scope = 'purged'")
	if left := b.allRows(t); left != 0 {
		t.Errorf("deleting by key left %d rows, want none", left)
	}
}
