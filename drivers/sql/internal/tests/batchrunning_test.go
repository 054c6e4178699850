package tests_test

// These rules apply to both kinds of requests that a running function sends: renewals and steps.

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/driverkit/batch"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// rowsAfterRun returns every row, without the times that depend on the clock.
func (b *testStore) rowsAfterRun() (all []string) {
	// Every duration in these tests is a whole number of hours, so half an hour absorbs their own
	// time.
	hoursUntil := func(column string) string {
		micros := "(" + column + " - claimed_at + 1800000000)"
		return "(" + micros + " - " + micros + " % 3600000000)"
	}
	rows, err := b.db.Queryx(`SELECT scope, id, format, state, guarantee, on_lapse, token, attempt, took_over, fingerprint, owner, outcome,
		retention, tombstone, fence - claimed_at, generation - fence, purge_at < 0, ` +
		hoursUntil("lease_end") + `, ` + hoursUntil("ended_at") + `, ` + hoursUntil("abs(purge_at)") + ` FROM ` + b.table + ` ORDER BY scope, id`)
	testenv.Must(b.t, err)
	defer rows.Close()
	for rows.Next() {
		row, err := rows.SliceScan()
		testenv.Must(b.t, err)
		all = append(all, fmt.Sprintf("%#v", row))
	}
	testenv.Must(b.t, rows.Err())
	return all
}

func TestBatchedRenewalsAndStepsWriteTheSameRowsAsSingleOnes(t *testing.T) {
	t.Parallel()
	compare := func(t *testing.T, batched, single *testStore, kind batch.Kind) {
		t.Helper()
		claims, probe := batched.claimFullBatch()
		batched.sendAtOnce(kind, claims)
		wantServed(t, probe, kind, batch.Size)
		for _, p := range claims {
			single.claimNew(p)
			testenv.Must(t, single.send(t.Context(), kind, p))
		}

		got, want := batched.rowsAfterRun(), single.rowsAfterRun()
		if len(got) != len(want) {
			t.Fatalf("got %d rows, want %d", len(got), len(want))
		}
		for i := range got {
			if got[i] != want[i] {
				t.Fatalf("got  %s\nwant %s", got[i], want[i])
			}
		}
	}
	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		batched, single := setup(t), setup(t)
		batched.table, single.table = "idem_records", "idem_records"
		compare(t, batched, single, batch.Step)
	})
	onKindsBatchedInRuns(t, func(t *testing.T, s server, kind batch.Kind) {
		t.Helper()
		compare(t, s.open(t), s.open(t), kind)
	})
}

// A trigger hides the time that MySQL's and MariaDB's batches report. A renewal doesn't need it,
// and a batch of steps reads it once for all members.
func TestRenewalsAndStepsShareRoundTrips(t *testing.T) {
	t.Parallel()
	onKindsBatchedInRuns(t, func(t *testing.T, s server, kind batch.Kind) {
		t.Helper()
		s.hasTriggers = s.isMySQL()
		b, proxy := s.through(t, s.open(t))
		claims, probe := b.claimFullBatch()
		testenv.Must(t, b.db.PingContext(t.Context())) // waits for the claims' connection

		before := proxy.RoundTrips()
		b.sendAtOnce(kind, claims)
		most := map[batch.Kind]int{batch.Renewal: 4, batch.Step: 6}[kind] // including their preparation
		if got := proxy.RoundTrips() - before; got > most {
			t.Errorf("got %d round trips, want at most %d", got, most)
		}
		wantServed(t, probe, kind, batch.Size)
	})
}

func TestBatchOfStepsReportsTheTimeThatATriggerHides(t *testing.T) {
	t.Parallel()
	for _, name := range onMySQLFamily {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			wantTimeOfStepsDespiteTriggers(t, servers[name])
		})
	}
}

func wantTimeOfStepsDespiteTriggers(t *testing.T, s server) {
	t.Helper()
	s.hasTriggers = true
	b := s.open(t)
	claims, _ := b.claimFullBatch()
	var reported sync.Map
	atOnce(claims, func(p driver.ClaimParams) {
		res, err := b.Complete(t.Context(), stepCompletionOf(p))
		if err != nil {
			t.Error(err)
		}
		reported.Store(res.CompletedAt.UnixMicro(), true)
	})
	for at := range reported.Range {
		if got := b.countRows(fmt.Sprint("scope = 'payments' AND ended_at = ", at)); got != batch.Size {
			t.Errorf("%d steps were completed at the reported time %d, want %d", got, at, batch.Size)
		}
	}
}

// With full batches only, a lone request that joined one would wait for others that never come.
func TestRequestsThatMustNotBeBatchedAreSentAtOnce(t *testing.T) {
	t.Parallel()
	wantSentAtOnce := func(t *testing.T, b *testStore, kind batch.Kind, reopen func()) {
		t.Helper()
		p := claimOf(kind.String())
		b.claimNew(p)
		reopen()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := b.send(ctx, kind, p); err != nil {
			t.Errorf("got %v for a %v, want it to be sent alone", err, kind)
		}
	}

	t.Run("WithoutBatches", func(t *testing.T) {
		t.Parallel()
		onNarrowStores(t, func(t *testing.T, s *narrowStore) {
			t.Helper()
			s.opts = append(s.opts, idemsql.WithoutBatches())
			for _, kind := range []batch.Kind{batch.Renewal, batch.Step} {
				wantSentAtOnce(t, s.testStore, kind, func() { s.onlyFullBatches() })
			}
		})
	})
	for _, kind := range []batch.Kind{batch.Renewal, batch.Step} {
		t.Run(kind.String()+" on Vitess", func(t *testing.T) {
			t.Parallel()
			servers["mysql"].onSimulatedClock(t, func(t *testing.T) {
				t.Helper()
				b := *servers["mysql"].open(t)
				wantSentAtOnce(t, &b, kind, func() {
					b.db = b.withVersion(t, "8.4.6-Vitess").DB()
					b.onlyFullBatches()
				})
			})
		})
	}
}

// Batches of claims get only every second connection, so behind them, running functions would
// starve.
func TestRenewalsAndStepsDoNotQueueBehindBatchesOfClaims(t *testing.T) {
	t.Parallel()
	onKindsBatchedInRuns(t, func(t *testing.T, s server, kind batch.Kind) {
		t.Helper()
		s.onSimulatedClock(t, func(t *testing.T) {
			t.Helper()
			b := s.open(t)
			running, _ := b.claimFullBatch()
			time.Sleep(time.Second) // MySQL's batch of claims keeps its connection for a moment
			b.db.SetMaxOpenConns(1)
			unblock := blockages["another call's transaction"](t, b)

			var all sync.WaitGroup
			for _, prefix := range []string{"first", "second"} {
				all.Go(func() { atOnce(members(prefix), b.claimNew) })
				synctest.Wait()
			}
			all.Go(func() { b.sendAtOnce(kind, running) })
			synctest.Wait()
			unblock()
			all.Wait()

			writtenAt := map[batch.Kind]string{batch.Renewal: fmt.Sprint("lease_end - ", patientLease.Microseconds()), batch.Step: "ended_at"}[kind]
			var written, claimed int64
			testenv.Must(t, b.db.Get(&written, "SELECT max("+writtenAt+") FROM "+b.table+" WHERE scope = 'payments' AND id LIKE 'k%'"))
			testenv.Must(t, b.db.Get(&claimed, "SELECT min(claimed_at) FROM "+b.table+" WHERE scope = 'payments' AND id LIKE 'second%'"))
			if written > claimed {
				t.Errorf("the %v came %d µs after the second batch of claims, want it before", kind, written-claimed)
			}
		})
	})
}

func TestLockedMemberDoesNotStallABatchOfRenewalsOrSteps(t *testing.T) {
	t.Parallel()
	onKindsBatchedInRuns(t, func(t *testing.T, s server, kind batch.Kind) {
		t.Helper()
		b := s.open(t)
		claims, probe := b.claimFullBatch()
		unlock := b.lockRow(claims[0].Key.ID)

		var locked sync.WaitGroup
		locked.Go(func() { b.sendAtOnce(kind, claims[:1]) })
		b.sendAtOnce(kind, claims[1:]) // would hang if they waited for the lock
		unlock()
		locked.Wait()

		// In a full pool, renewals that had to wait for a second turn could lose their leases.
		if kind == batch.Renewal {
			wantServed(t, probe, kind, batch.Size-1)
		}
	})
}

// A member with a short lease can't wait five seconds for a dead connection to be replaced, but
// without such a member, a slow reply must get its usual time.
func TestDeadConnectionOfABatchIsReplacedAfterItsMembersShortestReplyTimeout(t *testing.T) {
	t.Parallel()
	requests := map[string]func(context.Context, *testStore, driver.ClaimParams) error{
		"claims": func(ctx context.Context, b *testStore, p driver.ClaimParams) error {
			return testenv.ErrorOf(b.Claim(ctx, claimOf("new "+p.Key.ID)))
		},
		"outcomes": func(ctx context.Context, b *testStore, p driver.ClaimParams) error {
			return testenv.ErrorOf(b.Complete(ctx, completionOf(p, "outcome")))
		},
		"steps": func(ctx context.Context, b *testStore, p driver.ClaimParams) error { return b.send(ctx, batch.Step, p) },
	}
	for name, send := range requests {
		for _, shortest := range []time.Duration{time.Second, wait.ReplyTimeout} {
			t.Run(fmt.Sprint(name, "/", shortest), func(t *testing.T) {
				t.Parallel()
				s := servers["postgres"]
				s.onSimulatedClock(t, func(t *testing.T) {
					t.Helper()
					b, network := s.overMortalNetwork(t, s.open(t))
					claims, _ := b.claimFullBatch()
					network.failOver()

					began := time.Now()
					atOnce(claims, func(p driver.ClaimParams) {
						ctx := t.Context()
						if p.Key == claims[batch.Size/2].Key {
							ctx = wait.WithReplyTimeout(ctx, shortest)
						}
						if err := send(ctx, b, p); err != nil {
							t.Errorf("%q: %v", p.Key.ID, err)
						}
					})
					if took := time.Since(began); took < shortest || took >= shortest+3*time.Second {
						t.Errorf("the members returned after %v, want shortly after %v", took, shortest)
					}
				})
			})
		}
	}
}

// Changing and restoring MySQL's lock timeout takes two round trips, and protects only other
// members.
func TestStalledBatchChangesTheLockTimeoutOnlyForSeveralMembers(t *testing.T) {
	t.Parallel()
	s := servers["mysql"]
	s.onSimulatedClock(t, func(t *testing.T) {
		t.Helper()
		direct := s.open(t)
		b := s.openWithOneConn(t, direct)
		var err error
		b.Store, err = idemsql.New(new(batch.Probe).Into(t.Context()), b.db, b.opts...)
		testenv.Must(t, err)
		countSettings := func() (n int) {
			var name string
			testenv.Must(t, b.db.QueryRow("SHOW SESSION STATUS LIKE 'Com_set_option'").Scan(&name, &n))
			return n
		}

		for size, want := range map[int]int{1: 0, 2: 2} {
			before := countSettings()
			unblock := blockages["the application's own query"](t, b)
			var calls sync.WaitGroup
			calls.Go(func() { atOnce(members(strconv.Itoa(size))[:size], b.claimNew) })
			time.Sleep(2 * batch.Stall)
			unblock()
			calls.Wait()
			if got := countSettings() - before; got != want {
				t.Errorf("a batch of %d sent %d SET statements, want %d", size, got, want)
			}
		}
	})
}

// A batch that the server refused would go unnoticed, because its members then send their own
// statements.
func TestPrivilegesInTheGuideAreEnoughForBatches(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.restricted(t, s.open(t))
		claims, probe := b.claimFullBatch()
		wantServed(t, probe, batch.Claim, batch.Size)
		for _, kind := range []batch.Kind{batch.Renewal, batch.Step} {
			b.sendAtOnce(kind, claims)
			wantServed(t, probe, kind, batch.Size)
		}
	})
}

func TestOpenEnlistedTransactionsDoNotKeepRenewalsOutOfTheirBatch(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		s.onSimulatedClock(t, func(t *testing.T) {
			t.Helper()
			b := s.open(t)
			probe := b.onlyFullBatches()
			op := stores.Operation(t, "payments", b.Store, idem.AtLeastOnce, idem.WithOwnTransaction())
			const untilAfterOneRenewal = idem.DefaultLeaseTTL / 2

			pay := func(ctx context.Context, whileOpen time.Duration) error {
				time.Sleep(untilAfterOneRenewal - whileOpen)
				tx, err := b.db.BeginTx(ctx, nil)
				if err != nil {
					return err
				}
				defer func() { _ = tx.Rollback() }()
				if ctx, err = b.Enlist(ctx, tx); err != nil {
					return err
				}
				_, err = tx.ExecContext(ctx, "INSERT INTO "+b.table+"_effects (id) VALUES ('paid')")
				time.Sleep(whileOpen)
				return errors.Join(err, tx.Commit())
			}
			var calls sync.WaitGroup
			for i := range batch.Size {
				var whileOpen time.Duration
				if i%8 == 0 {
					whileOpen = untilAfterOneRenewal
				}
				calls.Go(func() {
					if err := idem.Do(t.Context(), strconv.Itoa(i), func(ctx context.Context) error { return pay(ctx, whileOpen) }, idem.On(op)); err != nil {
						t.Error(err)
					}
				})
			}
			calls.Wait()

			wantServed(t, probe, batch.Renewal, batch.Size)
			if got := b.count("paid"); got != batch.Size {
				t.Errorf("got %d payments, want %d", got, batch.Size)
			}
		})
	})
}

// Canceling the batch would make its writes visible, although a failover could still lose them.
func TestBatchThatWaitsForAStandbyIsNeitherCanceledNorReported(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it waits for the watchdog")
	direct := servers["postgres"].own(t, testenv.NewPrivate(t, testenv.Postgres))
	requireStandby := func(name string) {
		direct.db.MustExec("ALTER SYSTEM SET synchronous_standby_names = '" + name + "'")
		direct.db.MustExec("SELECT pg_reload_conf()")
		for applied := false; !applied; {
			warnings, err := verify(direct.Store)
			testenv.Must(t, err)
			applied = strings.Contains(strings.Join(warnings, " "), "0 are connected") == (name != "")
		}
	}

	for _, s := range drivers("postgres") {
		for _, kind := range []batch.Kind{batch.Renewal, batch.Step} {
			b, proxy := s.through(t, direct)
			b.openIdle(4)
			probe := b.onlyFullBatches()
			claims := members(s.driver + kind.String())
			atOnce(claims, b.claimNew)
			before := direct.rowsAfterRun()
			requireStandby("away")

			w := watchTraffic(proxy)
			var all sync.WaitGroup
			all.Go(func() {
				atOnce(claims, func(p driver.ClaimParams) {
					if err := b.send(impatient(t), kind, p); err != nil {
						t.Errorf("%s: got %v for a %v, want success once the standby is back", s.driver, err, kind)
					}
				})
			})
			w.awaitChecks(2)
			wantServed(t, probe, kind, 0)
			if changed := fmt.Sprint(direct.rowsAfterRun()) != fmt.Sprint(before); changed || w.cancels.Load() > 0 {
				t.Errorf("%s: got %d cancel requests for a %v, and its writes are visible: %t; want neither", s.driver, w.cancels.Load(), kind, changed)
			}

			requireStandby("")
			all.Wait()
			wantServed(t, probe, kind, batch.Size)
		}
	}
}

// PostgreSQL sends a statement's rows before it commits, so they prove nothing after an error.
func TestBatchThatFailsAtItsCommitReportsNoSuccess(t *testing.T) {
	t.Parallel()
	for _, s := range drivers("postgres") {
		t.Run(s.driver, func(t *testing.T) {
			t.Parallel()
			b := s.open(t)
			claims, _ := b.claimFullBatch()
			refuse := b.table + "_refuse"
			b.db.MustExec("CREATE FUNCTION " + refuse + "() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''refused''; END'")
			t.Cleanup(func() { b.db.MustExec("DROP FUNCTION " + refuse + " CASCADE") })
			b.db.MustExec("CREATE CONSTRAINT TRIGGER refuse AFTER INSERT OR UPDATE ON " + b.table +
				" DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION " + refuse + "()")

			for name, send := range map[string]func(driver.ClaimParams) error{
				"claim": func(p driver.ClaimParams) error {
					return testenv.ErrorOf(b.Claim(t.Context(), claimOf("new "+p.Key.ID)))
				},
				"outcome": func(p driver.ClaimParams) error {
					return testenv.ErrorOf(b.Complete(t.Context(), completionOf(p, "outcome")))
				},
				"renewal": func(p driver.ClaimParams) error { return b.send(t.Context(), batch.Renewal, p) },
				"step":    func(p driver.ClaimParams) error { return b.send(t.Context(), batch.Step, p) },
			} {
				atOnce(claims, func(p driver.ClaimParams) {
					if err := send(p); err == nil {
						t.Errorf("the %s for %q succeeded, although nothing was committed", name, p.Key.ID)
					}
				})
			}
		})
	}
}
