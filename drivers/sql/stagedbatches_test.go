package idemsql

import (
	"context"
	"sync"
	"testing/synctest"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/driverkit/batch"
	"github.com/idem-go/idem/internal/testenv"
)

// stagedBatch is the request "batch". Like a server that sends its rows before it commits, it
// gives every member a result even if the request then fails.
func stagedBatch(ctx context.Context, conn sqlconn.Statements, members []*dialect.BatchRequest) error {
	for _, m := range members {
		if m.Kind == batch.Read {
			m.Absent = true
		} else {
			m.WrittenAt = stagedNow
		}
	}
	return testenv.ErrorOf(conn.Exec(ctx, "batch"))
}

// startBatching gives the store a batcher that sends every kind of batch with run, and whose
// setting goes by "set" and "restore". If probe isn't nil, even a single request joins a batch.
func (s *stagedStore) startBatching(probe *batch.Probe, run dialect.Batch) {
	s.db.dialect.BatchSetting = &sqlconn.Setting{On: "set", Off: "restore"}
	s.db.dialect.Batches = func(*dialect.Dialect, string) dialect.Batches {
		return dialect.Batches{Claims: run, Completions: run, Steps: run, Renewals: run, Reads: run}
	}
	s.dispatcher.batcher = newBatcher(&s.db, probe)
}

// batchable is a kind of request that can join a batch.
type batchable struct {
	alone string // the name of its own statement
	send  func(ctx context.Context, s *stagedStore, id string) error
}

var batchables = map[string]batchable{
	"claim": {"claim", func(ctx context.Context, s *stagedStore, id string) error {
		return testenv.ErrorOf(s.Claim(ctx, leasedClaim(id)))
	}},
	"completion": {"complete", func(ctx context.Context, s *stagedStore, id string) error {
		return testenv.ErrorOf(s.Complete(ctx, stagedCompletion(leasedClaim(id))))
	}},
	"step": {"complete", func(ctx context.Context, s *stagedStore, id string) error {
		return testenv.ErrorOf(s.Complete(ctx, stagedStep(id)))
	}},
	"renewal": {"renew", func(ctx context.Context, s *stagedStore, id string) error {
		return testenv.ErrorOf(s.Renew(ctx, stagedRenewal(id)))
	}},
	"read": {"read", func(ctx context.Context, s *stagedStore, id string) error {
		return testenv.ErrorOf(s.Inspect(ctx, driver.InspectParams{Key: leasedClaim(id).Key}))
	}},
}

// sendTogether sends a request for each ID, in that order, and returns their errors.
func (b batchable) sendTogether(s *stagedStore, ids ...string) []error {
	errs := make([]error, len(ids))
	var all sync.WaitGroup
	for i, id := range ids {
		all.Go(func() { errs[i] = b.send(s.t.Context(), s, id) })
		synctest.Wait()
	}
	all.Wait()
	return errs
}

// leasedClaim is like stagedClaim, for an AtLeastOnce call.
func leasedClaim(id string) driver.ClaimParams {
	p := stagedClaim(id)
	p.Guarantee = driver.AtLeastOnce
	return p
}

func stagedStep(id string) driver.CompleteParams {
	step := stagedCompletion(leasedClaim(id))
	step.Step = &driver.StepOf{Key: leasedClaim("parent").Key, Generation: 5, Name: id}
	return step
}

func stagedRenewal(id string) driver.RenewParams {
	p := leasedClaim(id)
	return driver.RenewParams{Key: p.Key, Token: p.Token, Lease: p.Lease}
}
