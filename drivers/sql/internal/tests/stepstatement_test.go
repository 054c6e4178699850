package tests_test

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/driverkit/batch"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// whereAnInsertStoresSteps runs a test on each database that stores a step with its link's INSERT,
// and with each setting that changes how that statement is sent or answered.
func whereAnInsertStoresSteps(t *testing.T, test func(*testing.T, *testStore)) {
	t.Helper()
	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		b := setup(t)
		b.table = "idem_records"
		test(t, b)
	})
	for _, name := range []string{"mysql", "mysql/found rows", "mysql/interpolated", "mariadb", "mariadb/found rows"} {
		for suffix, hasTriggers := range map[string]bool{"": false, "/triggers": true} {
			t.Run(name+suffix, func(t *testing.T) {
				t.Parallel()
				s := servers[name]
				s.hasTriggers = hasTriggers
				test(t, s.open(t))
			})
		}
	}
}

func TestStepAndItsLinkKeepEveryByte(t *testing.T) {
	t.Parallel()
	whereAnInsertStoresSteps(t, func(t *testing.T, b *testStore) {
		t.Helper()
		const awkward = "\x00\xff\xc3'\\ "
		for i, repeats := range []int{1, 500, 20_000} {
			p := members("k")[i]
			b.claimNew(p)
			step := stepCompletionOf(p)
			step.Outcome = bytes.Repeat([]byte(awkward), repeats)
			step.Step.Name += strings.Repeat(awkward, repeats)
			testenv.Must(t, testenv.ErrorOf(b.Complete(t.Context(), step)))

			b.wantStepListed(step)
			if got := b.mustClaim(claimOf(p.Key.ID), driver.DecisionCompleted).Outcome; !bytes.Equal(got, step.Outcome) {
				t.Errorf("got the outcome %.20q of %d bytes, want %.20q of %d", got, len(got), step.Outcome, len(step.Outcome))
			}
		}
	})
}

func TestOnlyItsHolderStoresAStepAndOnlyOnce(t *testing.T) {
	t.Parallel()
	whereAnInsertStoresSteps(t, func(t *testing.T, b *testStore) {
		t.Helper()
		p := claimOf("step")
		b.claimNew(p)
		wantBegun := func(state driver.State) {
			res, err := b.BegunSteps(t.Context(), driver.BegunStepsParams{Scope: p.Key.Scope, IDPrefix: "st"})
			if err != nil || len(res.Steps) != 1 || res.Steps[0].State != state {
				t.Errorf("got %+v and %v, want one step that is %v", res.Steps, err, state)
			}
		}

		stale := stepCompletionOf(p)
		stale.Token, stale.Step.Name = stores.NewToken(), "stale"
		if _, err := b.Complete(t.Context(), stale); !errors.Is(err, driver.ErrLost) {
			t.Errorf("got %v, want ErrLost", err)
		}
		wantBegun(driver.StateClaimed)

		first, err := b.Complete(t.Context(), stepCompletionOf(p))
		testenv.Must(t, err)
		again, err := b.Complete(t.Context(), stepCompletionOf(p))
		if err != nil || first.Already || !again.Already || !again.CompletedAt.Equal(first.CompletedAt) {
			t.Errorf("got %+v, and then %+v and %v, want the same time, and Already only in the second", first, again, err)
		}
		wantBegun(driver.StateCompleted)
		b.wantStepListed(stepCompletionOf(p))
	})
}

// MySQL counts three rows for a step with a new link, and four if it renames the link. Three
// renamed links therefore make up for one member that stored nothing.
func TestRenamedLinksDoNotHideALostStepOfABatch(t *testing.T) {
	t.Parallel()
	whereAnInsertStoresSteps(t, func(t *testing.T, b *testStore) {
		t.Helper()
		single := *b
		claims, _ := b.claimFullBatch()
		for _, p := range claims[:3] {
			stale := stepCompletionOf(p)
			stale.Token, stale.Step.Name = stores.NewToken(), "stale"
			if _, err := single.Complete(t.Context(), stale); !errors.Is(err, driver.ErrLost) {
				t.Fatalf("got %v, want ErrLost", err)
			}
		}
		lost := &claims[3]
		lost.Token = stores.NewToken()

		atOnce(claims, func(p driver.ClaimParams) {
			var want error
			if p.Key == lost.Key {
				want = driver.ErrLost
			}
			if err := b.send(t.Context(), batch.Step, p); !errors.Is(err, want) {
				t.Errorf("%q: got %v, want %v", p.Key.ID, err, want)
			}
			if want == nil {
				single.wantStepListed(stepCompletionOf(p))
				single.replayID(p)
			}
		})
	})
}

// The statement names both the table and its own aliases.
func TestStepIsStoredInATableWithAOneLetterName(t *testing.T) {
	t.Parallel()
	for _, name := range onMySQLFamily {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := servers[name]
			admin := s.open(t)
			admin.db.MustExec("CREATE DATABASE " + admin.table)
			t.Cleanup(func() { admin.db.MustExec("DROP DATABASE " + admin.table) })
			config, err := mysql.ParseDSN(admin.path)
			testenv.Must(t, err)
			config.DBName = admin.table

			for _, table := range []string{"n", "s"} {
				b := s.openTable(t, config.FormatDSN(), table, idemsql.WithoutBatches())
				testenv.Must(t, b.Migrate(t.Context()))
				p := claimOf("step")
				b.claimNew(p)
				testenv.Must(t, b.send(t.Context(), batch.Step, p))
				b.wantStepListed(stepCompletionOf(p))
			}
		})
	}
}
