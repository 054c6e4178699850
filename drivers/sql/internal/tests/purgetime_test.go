package tests_test

import (
	"cmp"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

// A completion keeps the purge time that the claim has set, unless that time is too early or much
// too late. So it usually does not have to change the index on purge_at.
func TestCompletionKeepsThePurgeTimeOfTheClaimIfItIsRight(t *testing.T) {
	t.Parallel()
	everywhere(t, keepsPurgeTime)
}

// row reads columns of the record of id.
func (b *testStore) row(dest any, columns, id string) {
	b.t.Helper()
	table := cmp.Or(b.table, "idem_records")
	testenv.Must(b.t, b.db.Get(dest, b.db.Rebind("SELECT "+columns+" FROM "+table+" WHERE id = ?"), []byte(id)))
}

func keepsPurgeTime(t *testing.T, b *testStore) {
	t.Helper()
	purgeAt := func(id string) (at *int64) {
		b.row(&at, "purge_at", id)
		return at
	}
	for id, kept := range map[string]time.Duration{
		"as planned": time.Hour,
		"shorter":    driver.FenceMemory,
		"longer":     2 * time.Hour,
		"for ever":   driver.RetainForever,
	} {
		p := claimOf(id)
		p.Retention = time.Hour
		b.mustClaim(p, driver.DecisionClaimed)
		planned := purgeAt(id)
		c := completionOf(p, "x")
		c.Retention = kept
		res, err := b.Complete(t.Context(), c)
		testenv.Must(t, err)
		now := purgeAt(id)
		switch {
		case (now == nil) != (kept == driver.RetainForever):
			t.Errorf("%s: the row may be purged at %v", id, now)
		case now == nil:
		case *now < res.CompletedAt.Add(kept).UnixMicro():
			t.Errorf("%s: the row may be purged before its retention ends", id)
		case (*now == *planned) != (kept == time.Hour):
			t.Errorf("%s: the purge time changed by %d us", id, *now-*planned)
		}
	}
}

func TestRenewalPostponesThePurge(t *testing.T) {
	t.Parallel()
	everywhere(t, func(t *testing.T, b *testStore) {
		t.Helper()
		lease := claimOf("AtLeastOnce")
		once, kept := claimOf("AtMostOnce"), claimOf("kept for ever")
		once.OnLapse, once.Guarantee, once.Retention, once.Tombstone = driver.Uncertain, driver.AtMostOnce, time.Hour, time.Minute
		kept.OnLapse, kept.Guarantee, kept.Retention = driver.Uncertain, driver.AtMostOnce, driver.RetainForever
		for p, after := range map[*driver.ClaimParams]time.Duration{
			&lease: driver.FenceMemory, &once: time.Hour + time.Minute, &kept: -1,
		} {
			b.mustClaim(*p, driver.DecisionClaimed)
			_, err := b.Renew(t.Context(), renewalOf(*p, 1000*time.Hour))
			testenv.Must(t, err)
			var row struct {
				LeaseEnd int64  `db:"lease_end"`
				PurgeAt  *int64 `db:"purge_at"`
			}
			b.row(&row, "lease_end, purge_at", p.Key.ID)
			switch {
			case (row.PurgeAt == nil) != (after < 0):
				t.Errorf("%s: the row may be purged at %v", p.Key.ID, row.PurgeAt)
			case after < 0:
			case *row.PurgeAt < row.LeaseEnd+after.Microseconds(), *row.PurgeAt > row.LeaseEnd+(after+time.Second).Microseconds():
				t.Errorf("%s: the row may be purged %d us after the lease, want %v", p.Key.ID, *row.PurgeAt-row.LeaseEnd, after)
			}
		}
	})
}
