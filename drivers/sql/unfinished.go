package idemsql

import (
	"context"
	"fmt"

	"github.com/idem-go/idem/driver"
	rules "github.com/idem-go/idem/internal/record"
)

// Unfinished implements [driver.Resumer] with one read, and another one to count.
func (s *Store) Unfinished(ctx context.Context, p driver.UnfinishedParams) (res driver.UnfinishedResult, err error) {
	if p.Limit <= 0 {
		return res, fmt.Errorf("%w: Limit is %d, but must be above 0", driver.ErrInvalid, p.Limit)
	}
	a := &args{pScope: []byte(p.Scope), pLimit: int64(p.Limit)}
	a.dueFrom(int64(clockAt(0, s.dialect.unit).TimeOf(p.From)))
	err = s.reading(ctx, func() error {
		res.Keys = nil
		if p.Count {
			var total, age int64
			if _, err := (session{Store: s}).queryRow(ctx, stCount, a, &total, &age); err != nil {
				return err
			}
			res.Total, res.Oldest = int(total), duration(max(age, 0))
		}
		var due int64
		add := s.withKeys(func(k driver.Key, r *record) {
			seen, c := r.decoded()
			seen.ResumeAt = rules.Time(due)
			found := seen.ShowUnfinished(k, c) // also return a damaged record, so that the caller reports it
			found.Key = k
			found.Fence = r.fence
			res.Keys = append(res.Keys, found)
		})
		return session{Store: s}.query(ctx, stUnfinished, a, func(scan func(...any) error) error {
			return add(func(columns ...any) error { return scan(append([]any{&due}, columns...)...) })
		})
	})
	if err != nil {
		return driver.UnfinishedResult{}, s.failed("list unfinished keys", err)
	}
	return res, nil
}

// Postpone implements [driver.Resumer] with one statement.
func (s *Store) Postpone(ctx context.Context, p driver.PostponeParams) (driver.PostponeResult, error) {
	a := keyArgs(p.Key)
	a[pFence] = p.Fence
	a[pFormat] = int64(p.Format)
	a.resumeAfter(s.dialect.us(p.For))
	return change(ctx, s, "postpone", p, newPatience(), func() (driver.PostponeResult, error) {
		_, done, err := session{Store: s}.write(ctx, stPostpone, a)
		return driver.PostponeResult{Postponed: done}, err
	})
}
