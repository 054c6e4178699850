package tiny

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/moving"
)

// Export implements [driver.Mover]. It copies the entries first, which a store with many must not do.
func (s *Store) Export(ctx context.Context, p driver.ExportParams) error {
	for _, e := range s.entries(moving.SpaceOf(p.KeySpace)) {
		if err := p.Yield(e); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (s *Store) entries(space moving.Space) (entries []driver.Entry) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	for _, k := range slices.SortedFunc(maps.Keys(s.Records), func(a, b driver.Key) int { return strings.Compare(a.String(), b.String()) }) {
		if r := s.Records[k]; space.Has(k.Scope) && r.State != 0 && !r.InTx {
			e := r.toEntry(k)
			e.HasSteps = r.State != driver.StateCompleted && len(s.steps(k, r.Generation)) > 0
			entries = append(entries, e)
		}
	}
	return entries
}

func (r Record) toEntry(k driver.Key) driver.Entry {
	e := driver.Entry{
		Key: k, State: r.State, Guarantee: r.Guarantee, OnLapse: r.OnLapse, Token: r.Token, Fence: r.Fence, Generation: r.Generation,
		Attempt: r.Attempt, Format: r.Format, Owner: r.Owner, Fingerprint: r.Fingerprint, Payload: r.Input,
		ClaimedAt: r.ClaimedAt, End: r.retentionStart(), Retention: r.Retention, Tombstone: r.Tombstone,
		TookOver: r.TookOver, StepsKept: r.StepsKept, Resolved: r.Resolved, BegunStepsKept: r.BegunKept, Step: r.Step,
	}
	if r.State == driver.StateCompleted {
		e.Payload = r.Outcome
	}
	if since, ok := r.unfinishedSince(farFuture); ok {
		e.ResumeAt = r.dueAt(since)
	}
	return e
}

// Import implements [driver.Mover].
func (s *Store) Import(ctx context.Context, p driver.ImportParams) error {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	for _, e := range p.Entries {
		if s.MaxOutcome > 0 && len(e.Payload) > s.MaxOutcome {
			return driver.ErrTooLarge
		}
		s.Records[e.Key] = recordOf(&e, s.Now())
	}
	return ctx.Err()
}

func recordOf(e *driver.Entry, now time.Time) Record {
	r := Record{
		Token: e.Token, State: e.State, Guarantee: e.Guarantee, OnLapse: e.OnLapse, Fence: e.Fence, Generation: e.Generation,
		Attempt: e.Attempt, Format: e.Format, Owner: e.Owner, Fingerprint: e.Fingerprint,
		ClaimedAt: e.ClaimedAt, LeaseEnd: e.End, EndedAt: e.End, Retention: e.Retention, Tombstone: e.Tombstone,
		TookOver: e.TookOver, StepsKept: e.StepsKept, Resolved: e.Resolved, BegunKept: e.BegunStepsKept, BegunIn: e.Step,
		Unfinished: !e.ResumeAt.IsZero(), Postponed: e.ResumeAt,
	}
	if e.State != driver.StateCompleted {
		r.Input = e.Payload
		return r
	}

	r.Outcome = e.Payload
	if r.Step = e.Step; r.Step != nil {
		r.Retention = max(r.Retention, now.Add(moving.MinStepLife).Sub(e.End))
	}
	return r
}

// AwaitCommits implements [driver.Mover]. It finds no transactions, which the contract allows.
func (*Store) AwaitCommits(context.Context, driver.AwaitCommitsParams) error { return nil }
