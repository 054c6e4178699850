package tiny

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
)

// Inspect implements [driver.Inspector].
func (s *Store) Inspect(_ context.Context, p driver.InspectParams) (driver.InspectResult, error) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	now := s.Now()
	r := s.Records[p.Key]
	res := driver.InspectResult{Record: r.toDriverRecord(p.Key, now)}
	res.Found = res.Record.State != 0
	if since, _ := r.unfinishedSince(now); p.Unfinished && res.Record.Unfinished {
		res.Input = r.Input
		res.DueAt = r.dueAt(since)
		res.Resolved = r.State == driver.StateReleased && r.Resolved
	}
	return res, nil
}

func (r Record) toDriverRecord(k driver.Key, now time.Time) driver.Record {
	state, end := r.At(now)
	if state == 0 || r.isDeletable(now) {
		return driver.Record{}
	}
	rec := driver.Record{
		Key: k, State: state, Guarantee: r.Guarantee, OnLapse: r.OnLapse, Fence: r.Fence,
		Generation: r.Generation, Attempt: r.Attempt, Owner: r.Owner, Fingerprint: r.Fingerprint, Format: r.Format,
		ClaimedAt: r.ClaimedAt,
	}
	_, unfinished := r.unfinishedSince(now)
	rec.Unfinished = unfinished && state != driver.StateUncertain
	if state == driver.StateClaimed {
		rec.LeaseLeft = timeLeft(now, end)
	}
	rec.CheckWindow(r.retentionStart(), now)
	if state == driver.StateClaimed {
		switch {
		case rec.UnknownSince.IsZero():
		case rec.Unfinished:
			rec.LifeLeft = driver.RetainForever
		default:
			rec.LifeLeft = timeLeft(now, addRetention(end, r.Retention))
		}
		return rec
	}
	rec.LifeLeft = timeLeft(now, end)
	if state != driver.StateReleased {
		rec.CompletedAt = r.retentionStart()
	}
	if state == driver.StateCompleted {
		rec.Outcome = r.Outcome
	}
	return rec
}

// List implements [driver.Lister].
func (s *Store) List(_ context.Context, p driver.ListParams) (driver.ListResult, error) {
	if p.Limit < 1 {
		return driver.ListResult{}, fmt.Errorf("%w: Limit is %d, but must be above 0", driver.ErrInvalid, p.Limit)
	}
	s.Mu.Lock()
	defer s.Mu.Unlock()
	now := s.Now()
	var all []driver.Record
	for k, r := range s.Records {
		rec := r.toDriverRecord(k, now)
		if rec.State == 0 || p.Scope != "" && k.Scope != p.Scope || !rec.Matches(p.State) || k.String() <= p.After {
			continue
		}
		all = append(all, rec)
	}
	slices.SortFunc(all, func(a, b driver.Record) int { return strings.Compare(a.Key.String(), b.Key.String()) })
	if len(all) <= p.Limit {
		return driver.ListResult{Records: all}, nil
	}
	return driver.ListResult{Records: all[:p.Limit], Next: all[p.Limit-1].Key.String()}, nil
}

// Resolve implements [driver.Resolver].
func (s *Store) Resolve(_ context.Context, p driver.ResolveParams) (driver.ResolveResult, error) {
	if err := p.Validate(); err != nil {
		return driver.ResolveResult{}, err
	}
	s.Mu.Lock()
	defer s.Mu.Unlock()
	now := s.Now()
	r := s.Records[p.Key]
	state, end := r.At(now)
	live := state == driver.StateClaimed && now.Before(end)
	switch {
	case p.Action == driver.ResolveErase && p.AppliesTo(state) && r.Format <= p.Format:
		s.erase(p.Key, state)
		return driver.ResolveResult{Applied: true}, nil
	case state == 0 || r.isDeletable(now):
		return driver.ResolveResult{}, nil
	case r.Format > p.Format:
		return driver.ResolveResult{}, driver.ErrNewerFormat
	case r.Fence != p.Fence || live || !p.AppliesTo(state):
		res := driver.ResolveResult{State: state, Fence: r.Fence}
		if live {
			res.LeaseLeft = end.Sub(now)
		}
		return res, nil
	}
	if p.Action == driver.ResolveForget {
		s.erase(p.Key, 0)
	}
	s.Records[p.Key] = r.applyResolution(now, p)
	return driver.ResolveResult{Applied: true}, nil
}

// erase removes the outcome of a record in the given state. If the key is free, it also removes the
// steps.
func (s *Store) erase(k driver.Key, state driver.State) {
	r, ok := s.Records[k]
	if !ok {
		return
	}
	r.Outcome = nil
	s.Records[k] = r
	if state == 0 {
		maps.DeleteFunc(s.Records, func(_ driver.Key, step Record) bool {
			return step.Step != nil && step.Step.Key == k && step.Step.Generation == r.Generation
		})
	}
}

// Contains reports whether an outcome in the store contains the text.
func (s *Store) Contains(text []byte) bool {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	for _, r := range s.Records {
		if bytes.Contains(r.Outcome, text) {
			return true
		}
	}
	return false
}

func (r Record) applyResolution(now time.Time, p driver.ResolveParams) Record {
	if p.Action == driver.ResolveRetain {
		r.Retention = max(r.Retention, timeLeft(r.EndedAt, addRetention(now, p.Retention)))
		return r
	}
	r.Token = driver.Token{}
	if p.From == driver.StateCompleted {
		r.Fence++
	}
	switch p.Action {
	case driver.ResolveNotRun:
		r = r.toReleased(now, p.Retention).withInputOf(r)
		r.Resolved = true
		return r
	case driver.ResolveGiveUp:
		r.State = driver.StateUncertain
		r.EndedAt = now
		r.Retention = driver.RetainForever
		r.Unfinished = false
		return r
	case driver.ResolveForget:
		return Record{Fence: r.Fence}
	default:
		r.StepsKept = false
		r.State, r.Outcome, r.EndedAt, r.Format, r.Input = driver.StateCompleted, p.Outcome, now, p.Format, nil
		r.Retention, r.Tombstone = p.Retention, p.Tombstone
		return r
	}
}

// Purge implements [driver.Purger].
func (s *Store) Purge(_ context.Context, p driver.PurgeParams) (driver.PurgeResult, error) {
	if p.Limit < 1 {
		return driver.PurgeResult{}, fmt.Errorf("%w: Limit is %d, but must be above 0", driver.ErrInvalid, p.Limit)
	}
	s.Mu.Lock()
	defer s.Mu.Unlock()
	now := s.Now()
	var res driver.PurgeResult
	for k, r := range s.Records {
		switch state, _ := s.withStepRetention(r).At(now); {
		case res.Purged < p.Limit && s.withStepRetention(r).isDeletable(now):
			delete(s.Records, k)
			res.Purged++
		case res.Erased < p.Limit && state == driver.StateExpired && r.Outcome != nil:
			s.erase(k, state)
			res.Erased++
		}
	}
	return res, nil
}
