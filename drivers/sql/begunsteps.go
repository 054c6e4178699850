package idemsql

import (
	"cmp"
	"context"
	"strings"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/drivers/sql/internal/row/param"
)

// BegunSteps implements [driver.BegunStepKeeper]. It reads one range of the primary key, so beginning a
// step writes nothing extra, and it also finds the steps that earlier versions began.
func (s *Store) BegunSteps(ctx context.Context, p driver.BegunStepsParams) (res driver.BegunStepsResult, err error) {
	if p.IDPrefix == "" {
		return driver.BegunStepsResult{Partial: true}, nil
	}
	a := row.KeyArgs(driver.Key{Scope: p.Scope, ID: p.IDPrefix})
	a[param.Before] = []byte(p.IDPrefix + strings.Repeat("\xff", driver.MaxKeyPart))
	a[param.MaxOutcome] = int64(1)

	var damage error
	err = s.db.retryRead(ctx, func() error {
		res.Steps, damage = nil, nil
		return s.db.executorFromContext(ctx).forEachRecord(ctx, stmt.BegunSteps, a, func(k driver.Key, r *row.Record) {
			damage = cmp.Or(damage, r.Check())
			if step, found := r.ToDriverRecord(k); found {
				res.Steps = append(res.Steps, step)
			}
		})
	})
	if err := cmp.Or(err, damage); err != nil {
		return driver.BegunStepsResult{}, s.db.wrapError("list steps", err)
	}
	return res, nil
}
