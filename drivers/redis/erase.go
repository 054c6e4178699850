package idemredis

import (
	"context"
	"encoding/binary"
	"math"
	"strconv"
	"time"

	"github.com/idem-go/idem/driver"
)

// A record with a tombstone outlives its outcome. So each such outcome has an entry in an index, and each call that adds
// an entry erases some outcomes that are due. The number of an entry only makes it unique.

const (
	erasuresPerOutcome = 2 // more than the one entry that a completion adds
	erasuresAtOnce     = 256

	// lookAgainAfter is the pause for an entry whose completion has not arrived yet.
	lookAgainAfter = time.Minute
)

func (s *Store) eraseIndex() index { return index(s.prefix + "~erase:") }

// outlivesOutcome reports whether a record with these times has to be erased.
func outlivesOutcome(retention, tombstone time.Duration) bool {
	return tombstone > 0 && retention != driver.RetainForever
}

// completeWithEntry completes a record, and adds its entry in the same round trip. It ignores the errors of the index,
// because the outcome is more important.
func (s *Store) completeWithEntry(ctx context.Context, p *driver.CompleteParams) (answer, error) {
	g := generation{p.Key, int64(binary.BigEndian.Uint32(p.Token[:]))}
	replies := sendAll(ctx, s.client, []request{
		s.eraseIndex().due(g.shard(), erasuresPerOutcome),
		s.eraseIndex().setAfter(g, p.Retention),
		completeScript.on(s.physical(p.Key), completeArgs(nil, p)...),
	})
	if due, err := parse(replies[0]); err == nil {
		_, _ = s.eraseDue(ctx, entries(due))
	}
	return parse(replies[2])
}

// Purge implements [driver.Purger]. The server deletes expired records itself, so Purge only erases the outcomes of
// records with a tombstone. Calls with a tombstone do that too, so Purge is needed only if such calls are rare.
func (s *Store) Purge(ctx context.Context, p driver.PurgeParams) (res driver.PurgeResult, err error) {
	if p.Limit < 1 {
		return res, invalid("Limit is %d, but must be above 0", p.Limit)
	}
	for shard := 0; shard < indexShards && res.Erased < p.Limit; {
		asked := min(p.Limit-res.Erased, erasuresAtOnce)
		answers, err := s.askAll(ctx, s.eraseIndex().due(shard, asked))
		if err != nil {
			return res, failed("purge", err)
		}
		due := entries(answers...)
		erased, err := s.eraseDue(ctx, due)
		if err != nil {
			return res, failed("purge", err)
		}

		res.Erased += erased
		if len(due) < asked {
			shard++
		}
	}
	return res, nil
}

// eraseDue erases the outcomes of the entries, and then removes or moves each entry.
func (s *Store) eraseDue(ctx context.Context, due []entry) (erased int, err error) {
	requests := make([]request, len(due))
	for i, e := range due {
		requests[i] = eraseScript.on(s.physical(e.key), strconv.Itoa(math.MaxInt32)) // each format has an outcome that expires
	}

	changes := make([]request, len(due))
	for i, reply := range sendAll(ctx, s.client, requests) {
		a, err := parse(reply)
		if err != nil && !isUnreadable(err) {
			return erased, err
		}
		if a.verdict == verdictOK {
			erased += int(a.int(0))
		}
		changes[i] = s.afterErasing(due[i], a)
	}
	_, err = s.askAll(ctx, changes...)
	return erased, err
}

// afterErasing returns the change of an entry, given the answer of erase.lua.
func (s *Store) afterErasing(e entry, a answer) request {
	until, state := a.int(1), a.int(2)
	switch {
	case a.verdict == verdictRefused && state == int64(driver.StateClaimed):
		return s.eraseIndex().setAfter(e.generation, lookAgainAfter)
	case a.verdict == verdictRefused && state == int64(driver.StateCompleted) && until < never:
		return s.eraseIndex().setAt(e.generation, until)
	}
	return s.eraseIndex().remove(e.generation, e.ifUnchanged())
}

// erase applies [driver.ResolveErase].
func (s *Store) erase(ctx context.Context, p *driver.ResolveParams) (answer, error) {
	a, err := eraseScript.run(ctx, s.client, s.physical(p.Key), []string{strconv.Itoa(p.Format)})
	if err != nil || a.verdict != verdictOK || len(a.bytes(1)) == 0 {
		return a, err
	}
	return a, s.eraseSteps(ctx, generation{p.Key, decodeHead(a.bytes(1)).generation})
}

// eraseSteps deletes the steps of a generation that has ended, and then their list. A user who may not read the list has
// stored no step in it.
func (s *Store) eraseSteps(ctx context.Context, g generation) error {
	steps, err := s.listedSteps(ctx, g)
	if err != nil && isDeniedInScript(err) || err == nil && len(steps) == 0 {
		return nil
	}
	if err != nil {
		return err
	}

	requests := make([]request, len(steps))
	for i, st := range steps {
		requests[i] = stepsScript.on(st.physical, "expire", "0")
	}
	if _, err := s.askAll(ctx, requests...); err != nil {
		return err
	}
	_, err = s.askAll(ctx, stepsScript.on(s.stepList(g), "expire", "0"), s.reviewIndex().remove(g))
	return err
}
