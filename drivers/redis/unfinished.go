package idemredis

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/idem-go/idem/driver"
)

// lookAgain is the pause between two looks at a key that somebody has to resolve, or whose record is damaged.
const lookAgain = time.Hour

// unfinishedIndex returns the index of the keys of a scope that have an input. An entry is due when its key may have
// become unfinished.
func (s *Store) unfinishedIndex(scope string) index {
	return index(s.prefix + "~unfinished:" + scope + ":")
}

// watch adds a key with an input to its index, after a claim. The function does not begin before that has succeeded.
//
// The caller of a claim that was refused counts on Resume to finish a key that nobody holds. But the last owner may have
// died before it added the key, so watch adds that too.
func (s *Store) watch(ctx context.Context, k driver.Key, answer *driver.ClaimResult) error {
	var condition []string
	switch {
	case answer.Decision == driver.DecisionClaimed:
	case answer.Decision == driver.DecisionInFlight && answer.LeaseLeft == 0:
		condition = []string{ifMissing}
	default:
		return nil
	}

	leaseEnd := answer.DecidedAt.Add(answer.LeaseLeft).UnixMicro()
	if _, err := s.askAll(ctx, s.unfinishedIndex(k.Scope).setAt(generation{k, answer.Generation}, leaseEnd, condition...)); err != nil {
		return opaque("idemredis: claim: the key cannot be indexed for resuming "+
			"(if a command is refused, see the permissions in docs/reference/servers.md): %v", err)
	}
	return nil
}

// Unfinished implements [driver.Resumer]. It takes one round trip if no key is due.
func (s *Store) Unfinished(ctx context.Context, p driver.UnfinishedParams) (driver.UnfinishedResult, error) {
	if p.Limit < 1 {
		return driver.UnfinishedResult{}, invalid("Limit is %d, but must be above 0", p.Limit)
	}
	for {
		keys, corrected, err := s.readDue(ctx, p)
		if err != nil {
			return driver.UnfinishedResult{}, failed("list unfinished keys", err)
		}
		if corrected > 0 && len(keys)+corrected >= p.Limit {
			continue
		}

		res := driver.UnfinishedResult{Keys: keys}
		if p.Count {
			if res.Total, res.Oldest, err = s.count(ctx, s.unfinishedIndex(p.Scope)); err != nil {
				return driver.UnfinishedResult{}, failed("count unfinished keys", err)
			}
		}
		return res, nil
	}
}

// count returns the number of entries of an index, and the age of the oldest generation. It asks for one shard after
// the other, so that the server can answer other requests in between.
func (s *Store) count(ctx context.Context, x index) (total int, oldest time.Duration, err error) {
	for shard := range indexShards {
		answers, err := s.askAll(ctx, x.count(shard))
		if err != nil {
			return 0, 0, err
		}
		total += int(answers[0].int(0))
		oldest = max(oldest, left(0, answers[0].int(1)))
	}
	return total, oldest, nil
}

// readDue reads the records of up to p.Limit entries that are due. It returns the keys that are unfinished, and corrects
// the other entries.
func (s *Store) readDue(ctx context.Context, p driver.UnfinishedParams) (keys []driver.UnfinishedKey, corrected int, err error) {
	x := s.unfinishedIndex(p.Scope)
	var from int64
	if !p.From.IsZero() {
		from = p.From.Add(precision - 1).UnixMicro()
	}
	requests := make([]request, indexShards)
	for shard := range requests {
		requests[shard] = x.dueFrom(shard, p.Limit, from)
	}
	answers, err := s.askAll(ctx, requests...)
	if err != nil {
		return nil, 0, err
	}
	due := entries(answers...)
	slices.SortFunc(due, func(a, b entry) int { return cmp.Compare(a.at, b.at) })
	due = due[:min(len(due), p.Limit)]

	looks := make([]request, len(due))
	for i, e := range due {
		looks[i] = lookScript.on(s.physical(e.key))
	}
	var corrections []request
	for i, reply := range sendAll(ctx, s.client, looks) {
		a, err := parse(reply)
		if err != nil && !isUnreadable(err) {
			return nil, 0, err
		}
		k, ok := unfinishedKey(due[i].key, a)
		switch {
		case errors.Is(err, driver.ErrNewerFormat): // a correction would hide it from the version that can read it
			k.Record = driver.Record{Key: due[i].key, Format: math.MaxInt32}
		case !ok || k.Generation != due[i].number:
			corrections = append(corrections, x.correction(due[i], a))
			continue
		}
		k.DueAt = clock(due[i].at)
		keys = append(keys, k)
	}

	_, err = s.askAll(ctx, corrections...)
	return keys, len(corrections), err
}

func isUnreadable(err error) bool {
	return errors.Is(err, driver.ErrCorrupt) || errors.Is(err, driver.ErrNewerFormat)
}

// correction moves or removes the entry of a key that is not unfinished. a is the answer of look.lua. A claim changes
// the entry after the record, so the condition protects the entry of a claim that came after the look.
func (x index) correction(e entry, a answer) request {
	r, readable := decode(a.bytes(2))
	switch {
	case a.verdict == 0, readable && (r.generation != e.number || len(r.input) == 0):
		return x.remove(e.generation, e.ifUnchanged())
	case r.state == driver.StateClaimed:
		return x.setAfter(e.generation, left(a.int(0), r.end), e.ifUnchanged())
	}
	return x.setAfter(e.generation, lookAgain, e.ifUnchanged())
}

// unfinishedKey returns the key in an answer of look.lua. ok is false if it is not unfinished.
func unfinishedKey(key driver.Key, a answer) (k driver.UnfinishedKey, ok bool) {
	rec, found := show(key, a)
	r, _ := decode(a.bytes(2))
	if !found || len(r.input) == 0 || rec.LeaseLeft > 0 || r.state == driver.StateUncertain && !r.has(flagReconcile) {
		return k, false
	}

	now := a.int(0)
	return driver.UnfinishedKey{
		Record:   rec,
		Input:    r.input,
		Idle:     left(r.end, now),
		Age:      left(r.generation, now),
		Resolved: r.state == driver.StateReleased && r.has(flagResolved),
		Lapsed:   r.state == driver.StateClaimed,
	}, true
}

// inspectUnfinished is Inspect for an unfinished key. a is the answer of look.lua.
func (s *Store) inspectUnfinished(ctx context.Context, key driver.Key, a answer) (driver.InspectResult, error) {
	k, _ := unfinishedKey(key, a)
	answers, err := s.askAll(ctx, s.unfinishedIndex(key.Scope).find(generation{key, k.Generation}))
	if err != nil {
		return driver.InspectResult{}, failed("inspect", err)
	}

	res := driver.InspectResult{Found: true, Record: k.Record, Input: k.Input, Resolved: k.Resolved}
	if at := answers[0].int(0); at != 0 {
		res.DueAt = clock(at)
	}
	return res, nil
}

// Postpone implements [driver.Resumer]. It reads the record, and then moves its entry in the index.
func (s *Store) Postpone(ctx context.Context, p driver.PostponeParams) (res driver.PostponeResult, err error) {
	if err := p.Validate(); err != nil {
		return res, err
	}
	a, err := lookScript.run(ctx, s.client, s.physical(p.Key), []string{"1"})
	if err != nil && !isUnreadable(err) {
		return res, failed("postpone", err)
	}
	k, ok := unfinishedKey(p.Key, a)
	if !ok || k.Fence != p.Fence || k.Format > p.Format {
		return res, nil
	}

	answers, err := s.askAll(ctx, s.unfinishedIndex(p.Key.Scope).setAfter(generation{p.Key, k.Generation}, p.For, ifDue))
	if err != nil {
		return res, failed("postpone", err)
	}
	return driver.PostponeResult{Postponed: answers[0].verdict == verdictOK}, nil
}
