package tests_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

func (b *testStore) runUpgradeStep(pattern string) {
	b.t.Helper()
	b.db.MustExec(b.upgradeStep(pattern))
}

// upgradeStep returns the SQL in the upgrade steps that matches pattern, rewritten for b's table.
func (b *testStore) upgradeStep(pattern string) string {
	b.t.Helper()
	page, err := os.ReadFile("../../../../docs/upgrading-older.md")
	testenv.Must(b.t, err)
	step := regexp.MustCompile(pattern).FindString(string(page))
	if step == "" {
		b.t.Fatalf("the upgrade steps have nothing that matches %s", pattern)
	}
	return strings.NewReplacer("idem_records", b.table, "idem_keep", b.table+"_keep").Replace(step)
}

func TestRepairInTheUpgradeStepsKeepsOutcomesAndJobs(t *testing.T) {
	t.Parallel()
	for _, name := range onMySQLFamily {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := servers[name].open(t)
			b.alter(replaceKey + "ADD PRIMARY KEY (scope, id, claimed_at) PARTITION BY HASH (claimed_at) PARTITIONS 3")

			// Each key's first row is the one to keep, and is followed by all the kinds that matter
			// less.
			kinds := []struct {
				state   driver.State
				outcome any
			}{
				{driver.StateCompleted, "paid"},
				{driver.StateUncertain, nil},
				{driver.StateReleased, "a job's input"},
				{driver.StateClaimed, nil},
				{driver.StateReleased, nil},
			}
			for id := range kinds {
				for claimedAt, kind := range kinds[id:] {
					b.db.MustExec("INSERT INTO "+b.table+` SET scope = 'payments', id = ?, claimed_at = ?, state = ?, outcome = ?,
						format = 1, guarantee = 1, on_lapse = 1, took_over = 0, attempt = 1, token = '', fence = 1, generation = 1`,
						id, claimedAt, int(kind.state), kind.outcome)
				}
			}

			b.runUpgradeStep(`ALTER TABLE idem_records REMOVE PARTITIONING`)
			b.runUpgradeStep(`DELETE a FROM[^;]+`)
			b.runUpgradeStep("ALTER TABLE idem_records DROP PRIMARY KEY[^`]+")

			b.wantTableWarning("")
			var kept []int
			testenv.Must(t, b.db.Select(&kept, "SELECT claimed_at FROM "+b.table+" ORDER BY id"))
			if want := make([]int, len(kinds)); !slices.Equal(kept, want) {
				t.Errorf("kept the rows claimed at %v, want %v", kept, want)
			}
		})
	}
}

func TestRepairInTheUpgradeStepsRestoresOtherPrimaryKeys(t *testing.T) {
	t.Parallel()
	for key, tc := range map[string]struct{ change, alsoDrop string }{
		"expiry": {change: "ADD PRIMARY KEY (scope, id, purge_at)"},
		"counter and date": {
			change:   "ADD seq bigint AUTO_INCREMENT, ADD created date DEFAULT '2027-01-01', ADD PRIMARY KEY (seq, created)",
			alsoDrop: ", DROP COLUMN seq",
		},
	} {
		for _, name := range onMySQLFamily {
			t.Run(key+"/"+name, func(t *testing.T) {
				t.Parallel()
				s := servers[name]
				b := s.open(t)
				b.expired(s, 3)
				b.alter(replaceKey + tc.change)

				b.runUpgradeStep(`DELETE a FROM[^;]+`)
				b.db.MustExec(b.upgradeStep("ALTER TABLE idem_records DROP PRIMARY KEY[^`]+") + tc.alsoDrop)

				b.wantTableWarning("")
				neverExpires := claimOf("payment")
				neverExpires.Guarantee, neverExpires.OnLapse, neverExpires.Retention = driver.AtMostOnce, driver.Uncertain, driver.RetainForever
				b.mustClaim(neverExpires, driver.DecisionClaimed)
				if rows := b.allRows(t); rows != 4 {
					t.Errorf("got %d rows, want the 3 old ones and the new one", rows)
				}
			})
		}
	}
}
