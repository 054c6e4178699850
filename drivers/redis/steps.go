package idemredis

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
)

// The record of a finished step does not expire, and a hash lists it among the steps of its generation. Whoever ends the
// generation lets the steps expire. A generation can also end unnoticed, for example because its key expires. So it has
// an entry in an index, and each step that finishes reviews some entries that are due.

const (
	reviewsPerStep = 2 // more than the one entry that a step can add
	reviewPause    = 24 * time.Hour
)

func (s *Store) reviewIndex() index { return index(s.prefix + "~review:") }

// stepList returns the Redis key of the hash. Its fields are the keys of the steps. A value is the retention of the
// step in ms, a colon, and its name.
func (s *Store) stepList(g generation) string { return s.prefix + "~steps:" + g.String() }

// listedStep is an entry of that hash.
type listedStep struct {
	physical  string
	retention int64 // in ms
	name      string
}

// completeStep completes the record of a step, in two round trips. If the user has no permission for the hash and the
// index, the step expires after its retention, and its key no longer claims that its steps are kept.
func (s *Store) completeStep(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	g := generation{p.Step.Key, p.Step.Generation}
	retention := max(p.Retention, driver.FenceMemory)
	answers, err := s.askAll(ctx,
		s.reviewIndex().due(g.shard(), reviewsPerStep),
		s.reviewIndex().setAfter(g, retention),
		stepsScript.on(s.stepList(g), "add", p.Key.String(), strconv.FormatInt(retention.Milliseconds(), 10)+":"+p.Step.Name))
	kept := err == nil
	if !kept && !isDeniedInScript(err) {
		return driver.CompleteResult{}, failed("complete", err)
	}
	if kept {
		p.Retention = driver.RetainForever
	}

	replies := sendAll(ctx, s.client, []request{
		completeScript.on(s.physical(p.Key), completeArgs(nil, &p)...),
		markScript.on(s.physical(g.key), strconv.FormatInt(g.number, 10), flag(kept)),
	})
	marked, err := parse(replies[1])
	if err != nil && !isUnreadable(err) {
		return driver.CompleteResult{}, opaque("idemredis: complete: %v", err)
	}

	if kept { // after an error, the entries stay due
		if marked.verdict == verdictRefused {
			_ = s.expireSteps(ctx, g)
		}
		for _, e := range entries(answers[0]) {
			_ = s.review(ctx, e.generation)
		}
	}
	a, err := parse(replies[0])
	return completed(a, err, &p)
}

// isDeniedInScript reports whether a script has failed because the user may not run one of its commands. The text of
// the error depends on the version of the server.
func isDeniedInScript(err error) bool {
	text := err.Error()
	return strings.Contains(text, "NOPERM") || strings.Contains(text, "ACL failure") || strings.Contains(text, "The user executing the script")
}

// review lets the steps of a generation expire if it has ended, and otherwise postpones its entry.
func (s *Store) review(ctx context.Context, g generation) error {
	a, err := lookScript.run(ctx, s.client, s.physical(g.key), []string{"1"})
	if err != nil && !isUnreadable(err) {
		return err
	}
	if r, _ := decode(a.bytes(2)); err == nil && (r.generation != g.number || r.state == driver.StateCompleted) {
		return s.expireSteps(ctx, g)
	}
	_, err = s.askAll(ctx, s.reviewIndex().setAfter(g, reviewPause))
	return err
}

// expireSteps lets the steps of a generation expire after their retention. It removes the entry in the index last, so
// that a review repeats the work if it is interrupted.
func (s *Store) expireSteps(ctx context.Context, g generation) error {
	steps, err := s.listedSteps(ctx, g)
	if err != nil {
		return err
	}

	var longest int64
	requests := make([]request, len(steps))
	for i, st := range steps {
		requests[i] = stepsScript.on(st.physical, "expire", strconv.FormatInt(st.retention, 10))
		longest = max(longest, st.retention)
	}
	if _, err := s.askAll(ctx, requests...); err != nil {
		return err
	}

	_, err = s.askAll(ctx, stepsScript.on(s.stepList(g), "expire", strconv.FormatInt(longest, 10)), s.reviewIndex().remove(g))
	return err
}

func (s *Store) listedSteps(ctx context.Context, g generation) (steps []listedStep, err error) {
	a, err := stepsScript.run(ctx, s.client, s.stepList(g), []string{"list"})
	for _, pair := range a.pairs() {
		digits, name, _ := strings.Cut(pair[1], ":")
		retention, _ := strconv.ParseInt(digits, 10, 64)
		steps = append(steps, listedStep{physical: s.prefix + pair[0], retention: retention, name: name})
	}
	return steps, err
}

// Steps implements [driver.StepKeeper].
func (s *Store) Steps(ctx context.Context, p driver.StepsParams) (res driver.StepsResult, err error) {
	steps, err := s.listedSteps(ctx, generation{p.Key, p.Generation})
	if err != nil {
		return res, failed("list steps", err)
	}

	looks := make([]request, len(steps))
	for i, st := range steps {
		looks[i] = lookScript.on(st.physical, "1")
	}
	answers, err := s.askAll(ctx, looks...)
	if err != nil {
		return res, failed("list steps", err)
	}

	for i, a := range answers {
		if r, _ := decode(a.bytes(2)); r.state == driver.StateCompleted {
			res.Steps = append(res.Steps, driver.Step{Name: steps[i].name, CompletedAt: clock(r.end)})
		}
	}
	return res, nil
}
