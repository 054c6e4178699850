package tests_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/driverkit/batch"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// hastyLease is longer than a claim's, and its renewal is also sent alone after 20 seconds.
const hastyLease = 2 * time.Minute

func (b *testStore) renewAtOnce(claims []driver.ClaimParams, lease time.Duration) {
	atOnce(claims, func(p driver.ClaimParams) {
		if _, err := b.Renew(b.t.Context(), renewalOf(p, lease)); err != nil {
			b.t.Errorf("%q: got %v, want a renewal", p.Key.ID, err)
		}
	})
}

// leaseLengths returns the time from each running key's claim until its lease ends.
func (b *testStore) leaseLengths() map[string]time.Duration {
	var rows []struct {
		ID     []byte `db:"id"`
		Micros int64  `db:"micros"`
	}
	testenv.Must(b.t, b.db.Select(&rows, "SELECT id, lease_end - claimed_at AS micros FROM "+b.table+" WHERE lease_end IS NOT NULL"))
	lengths := map[string]time.Duration{}
	for _, r := range rows {
		lengths[string(r.ID)] = time.Duration(r.Micros) * time.Microsecond
	}
	return lengths
}

// Each round spoils only one member, because MySQL reports just how many rows a batch changed.
func TestBatchedRenewalReportsOnlyALeaseThatItHolds(t *testing.T) {
	t.Parallel()
	test := func(t *testing.T, s server) {
		t.Helper()
		b := s.open(t)
		single := *b
		claims, probe := b.claimFullBatch()
		release := func(p *driver.ClaimParams) {
			testenv.Must(t, testenv.ErrorOf(single.Release(t.Context(), releaseOf(*p))))
		}

		for round, spoiler := range []struct {
			name  string
			spoil func(*driver.ClaimParams)
			want  error
		}{
			{"another token", func(p *driver.ClaimParams) { p.Token = stores.NewToken() }, driver.ErrLost},
			{"a missing key", func(p *driver.ClaimParams) { p.Key.ID += "-missing" }, driver.ErrLost},
			{"a released key", release, driver.ErrLost},
			{"a completed key", func(p *driver.ClaimParams) { single.mustComplete(*p, "outcome") }, driver.ErrLost},
			{"a forgotten key", single.forget, driver.ErrLost},
			{"a key that another run took", func(p *driver.ClaimParams) {
				release(p)
				single.mustClaim(claimOf(p.Key.ID), driver.DecisionClaimed)
			}, driver.ErrLost},
			{"a longer lease", func(p *driver.ClaimParams) {
				testenv.Must(t, testenv.ErrorOf(single.Renew(t.Context(), renewalOf(*p, 1000*time.Hour))))
			}, nil},
			{"another member's key", func(p *driver.ClaimParams) { *p = claims[1] }, nil},
		} {
			claims[0] = claimOf(spoiler.name)
			single.claimNew(claims[0])
			spoiler.spoil(&claims[0])
			before := single.leaseLengths()[spoiler.name]

			lease := time.Duration(round+1) * patientLease
			var reported sync.Map
			atOnce(claims, func(p driver.ClaimParams) {
				var want error
				if p.Key == claims[0].Key {
					want = spoiler.want
				}
				res, err := b.Renew(t.Context(), renewalOf(p, lease))
				if !errors.Is(err, want) || err == nil && res.LeaseLeft < lease-time.Hour {
					t.Errorf("beside %s, %q got %v and %v, want %v", spoiler.name, p.Key.ID, res.LeaseLeft, err, want)
				}
				reported.Store(p.Key.ID, res.LeaseLeft)
			})

			stored := single.leaseLengths()
			for id, left := range reported.Range {
				if got := stored[id.(string)]; got < left.(time.Duration)-time.Millisecond {
					t.Errorf("beside %s, %q was promised %v, but has a lease of %v", spoiler.name, id, left, got)
				}
			}
			if after := stored[spoiler.name]; after != before {
				t.Errorf("the batch changed %s from %v to %v", spoiler.name, before, after)
			}
		}
		if probe.Served(batch.Renewal) == 0 {
			t.Error("got no renewal from a batch, want some")
		}
	}

	for _, name := range []string{"postgres", "postgres/pgx"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, servers[name])
		})
	}
	withEachRowCount(t, test)
	t.Run("triggers", func(t *testing.T) {
		t.Parallel()
		testenv.SkipUnlessMore(t, "most of its renewals are sent alone")
		withEachRowCount(t, func(t *testing.T, s server) {
			t.Helper()
			s.hasTriggers = true
			test(t, s)
		})
	})
}

func TestOnlyLeasesOfAtLeastThirtySecondsAreRenewedInBatches(t *testing.T) {
	t.Parallel()
	s := servers["postgres"]
	s.onSimulatedClock(t, func(t *testing.T) {
		t.Helper()
		b := s.open(t)
		probe := b.onlyFullBatches()
		claims := members("k")
		atOnce(claims, func(p driver.ClaimParams) {
			p.Lease = time.Second
			b.claimNew(p)
		})

		b.renewAtOnce(claims, 30*time.Second-time.Millisecond)
		wantServed(t, probe, batch.Renewal, 0)
		b.renewAtOnce(claims, 30*time.Second)
		wantServed(t, probe, batch.Renewal, batch.Size)
	})
}

func TestRenewalIsAlsoSentAloneAfterASixthOfItsLease(t *testing.T) {
	t.Parallel()
	s := servers["postgres"]
	s.onSimulatedClock(t, func(t *testing.T) {
		t.Helper()
		b := s.open(t)
		claims, _ := b.claimFullBatch()
		for i, lease := range []time.Duration{30 * time.Second, time.Hour} {
			began := time.Now()
			res, err := b.Renew(t.Context(), renewalOf(claims[i], lease)) // its batch never fills
			if took := time.Since(began); err != nil || res.LeaseLeft == 0 || took != lease/6 {
				t.Errorf("got %v and %v after %v, want a lease after %v", res.LeaseLeft, err, took, lease/6)
			}
		}
	})
}

func TestCanceledRenewalLeavesItsBatchAndReportsNoLease(t *testing.T) {
	t.Parallel()
	s := servers["postgres"]
	s.onSimulatedClock(t, func(t *testing.T) {
		t.Helper()
		b := s.open(t)
		claims, probe := b.claimFullBatch()
		b.db.SetMaxOpenConns(1)
		unblock := blockages["another call's transaction"](t, b)

		var others sync.WaitGroup
		others.Go(func() { b.sendAtOnce(batch.Renewal, claims[1:]) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := b.send(ctx, batch.Renewal, claims[0]); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want the context's error", err)
		}
		synctest.Wait()
		unblock()
		others.Wait()

		wantServed(t, probe, batch.Renewal, batch.Size-1)
		if got := b.leaseLengths()[claims[0].Key.ID]; got != claims[0].Lease {
			t.Errorf("the canceled renewal left a lease of %v, want %v", got, claims[0].Lease)
		}
	})
}

// The batch is first in the pool's queue, and a transaction then keeps the single statements from
// ever getting the connection.
func TestSlowBatchStillRenewsTheLeasesThatWereAlsoSentAlone(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		s.onSimulatedClock(t, func(t *testing.T) {
			t.Helper()
			b := s.open(t)
			claims, probe := b.claimFullBatch()
			time.Sleep(time.Second) // MySQL's batch of claims keeps its connection for a moment
			b.db.SetMaxOpenConns(1)
			block := blockages["another call's transaction"]
			unblockBatch := block(t, b)

			var renewals sync.WaitGroup
			renewals.Go(func() { b.renewAtOnce(claims, hastyLease) })
			synctest.Wait()
			unblockSingles := block(t, b)
			time.Sleep(hastyLease/6 + time.Second)

			unblockBatch()
			renewals.Wait()
			wantServed(t, probe, batch.Renewal, batch.Size)
			unblockSingles()
		})
	})
}

// Both of a renewal's requests are waiting when the pool frees up, so they race each other.
func TestRenewalSucceedsWhicheverOfItsRequestsWins(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		s.onSimulatedClock(t, func(t *testing.T) {
			t.Helper()
			b := s.open(t)
			claims, _ := b.claimFullBatch()
			time.Sleep(time.Second)
			b.db.SetMaxOpenConns(1)
			unblock := blockages["another call's transaction"](t, b)

			var renewals sync.WaitGroup
			renewals.Go(func() { b.renewAtOnce(claims, hastyLease) })
			time.Sleep(hastyLease/6 + time.Second)
			b.db.SetMaxOpenConns(4)
			unblock()
			renewals.Wait()

			lengths := b.leaseLengths()
			for _, p := range claims {
				if got := lengths[p.Key.ID]; got < hastyLease {
					t.Errorf("%q has a lease of %v, want %v", p.Key.ID, got, hastyLease)
				}
			}
		})
	})
}

// Running functions may hold every connection of the first pool.
func TestBatchOfRenewalsUsesTheSecondPoolAndRestoresItsSettings(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		if s.isMySQL() {
			s.params = "&innodb_lock_wait_timeout=17"
		}
		direct := s.open(t)
		second := s.openWithOneConn(t, direct)
		b := s.openWithOneConn(t, direct, idemsql.WithSecondPool(second.db))
		claims, probe := b.claimFullBatch()

		tx := b.db.MustBegin()
		defer func() { _ = tx.Rollback() }()
		b.sendAtOnce(batch.Renewal, claims)
		wantServed(t, probe, batch.Renewal, batch.Size)

		query, want := "SHOW lock_timeout", "0"
		if s.isMySQL() {
			query, want = "SELECT @@innodb_lock_wait_timeout", "17"
		}
		var got string
		testenv.Must(t, second.db.Get(&got, query))
		if got != want {
			t.Errorf("got a lock timeout of %s, want %s", got, want)
		}
	})
}

// SKIP LOCKED skips only locked rows. This read locks just the index entry that a resumable key's
// renewal has to move.
func TestLockedIndexEntryDoesNotStallABatchOfRenewals(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it waits for MySQL's lock timeout")
	for _, name := range []string{"mysql", "mariadb"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := servers[name]
			s.params = "&innodb_lock_wait_timeout=100000"
			b := s.open(t)
			b.onlyFullBatches()
			claims := members("k")
			for i := range claims {
				claims[i] = claimOf(claims[i].Key.ID)
			}
			claims[0].Input = []byte("input")
			atOnce(claims, b.claimNew)

			// The lock also covers the first entry after its range, so give it one that no member
			// needs.
			spare := claimOf("spare")
			spare.Retention = time.Second
			s.openTable(t, b.path, b.table).claimNew(spare)
			b.db.MustExec("UPDATE " + b.table + " SET purge_at = 1 WHERE scope = 'payments' AND id = 'spare'")

			tx := b.db.MustBegin()
			tx.MustExec("SELECT id FROM " + b.table + " FORCE INDEX (" + b.table + "_purge) WHERE purge_at < 0 LOCK IN SHARE MODE")
			var locked sync.WaitGroup
			locked.Go(func() { b.sendAtOnce(batch.Renewal, claims[:1]) })
			b.sendAtOnce(batch.Renewal, claims[1:])
			testenv.Must(t, tx.Rollback())
			locked.Wait()
		})
	}
}
