package idemsql

import (
	"cmp"
	"context"
	"strings"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/drivers/sql/internal/row/param"
	"github.com/idem-go/idem/internal/driverkit/batch"
)

// BegunSteps implements [driver.BegunStepKeeper]. It reads one range of the primary key, so beginning a
// step writes nothing extra, and it also finds the steps that earlier versions began.
func (s *Store) BegunSteps(ctx context.Context, p driver.BegunStepsParams) (res driver.BegunStepsResult, err error) {
	if p.IDPrefix == "" {
		return driver.BegunStepsResult{Partial: true}, nil
	}
	first := driver.Key{Scope: p.Scope, ID: p.IDPrefix}
	a := row.KeyArgs(first)
	a[param.Before] = []byte(p.IDPrefix + strings.Repeat("\xff", driver.MaxKeyPart))
	a[param.MaxOutcome] = int64(1)

	var damage error
	add := func(k driver.Key, r *row.Record) {
		damage = cmp.Or(damage, r.Check())
		if step, found := r.ToDriverRecord(k); found {
			res.Steps = append(res.Steps, step)
		}
	}
	err = s.db.retryRead(ctx, func() error {
		res.Steps, damage = nil, nil
		if in := s.db.executorFromContext(ctx); in.tx != nil {
			return in.forEachRecord(ctx, stmt.BegunSteps, a, add)
		}
		return s.dispatcher.forEachBegunStep(ctx, &dialect.BatchRequest{Kind: batch.Read, Key: first, Args: a}, add)
	})
	if err := cmp.Or(err, damage); err != nil {
		return driver.BegunStepsResult{}, s.db.wrapError("list steps", err)
	}
	return res, nil
}

// forEachBegunStep joins a batch if many calls' steps are being read, as in a backlog. Like
// [dispatcher.read], it still sees every write that came before it.
func (d *dispatcher) forEachBegunStep(ctx context.Context, request *dialect.BatchRequest, see func(driver.Key, *row.Record)) error {
	if queue := d.batcher.begunSteps; d.batcher.accepts(ctx, queue, request) {
		defer queue.Leave()
		if err := queue.Enter(ctx, request); err != nil {
			return err
		}
		for i := range request.Steps {
			see(request.Steps[i].Key, &request.Steps[i].Record)
		}
		if len(request.Steps) > 0 {
			return nil
		}
	}
	return d.db.poolExecutor().forEachRecord(ctx, stmt.BegunSteps, request.Args, see)
}
