package idemredis

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
)

// The record of a finished step has no expiry, and a hash lists the steps of each generation. The call that ends the generation
// sets the expiry of its steps. A generation can also end unnoticed, for example when its key expires. So each generation with
// steps has an entry in the review index, and each step that finishes checks some entries that are due.

const (
	maxReviewsPerFinishedStep = 2 // more than the one entry that a step can add
	stepReviewInterval        = 24 * time.Hour
)

func (s *Store) stepReviewIndex() dueIndex { return dueIndex(s.prefix + "~review:") }

// stepListKey returns the Redis key of the hash that lists the steps of g. Its fields are the keys of the steps. A value is the
// retention of the step in ms, a colon, and its name.
func (s *Store) stepListKey(g keyGeneration) string { return s.prefix + "~steps:" + g.String() }

// stepListEntry is an entry of the hash that lists the steps of a generation.
type stepListEntry struct {
	redisKey        string
	retentionMillis int64
	name            string
}

// completeStep completes the record of a step, in two round trips. If the Redis user has no permission for the step list and the
// index, the step expires after its retention, and flagStepsKept is cleared in the record of its parent key.
func (s *Store) completeStep(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	g := keyGeneration{p.Step.Key, p.Step.Generation}
	retention := max(p.Retention, driver.FenceMemory)
	answers, err := s.runScripts(ctx,
		s.stepReviewIndex().listDue(g.shard(), maxReviewsPerFinishedStep),
		s.stepReviewIndex().setDueAfter(g, retention),
		stepsScript.request(s.stepListKey(g), "add", p.Key.String(), strconv.FormatInt(retention.Milliseconds(), 10)+":"+p.Step.Name))
	kept := err == nil
	if !kept && !isDeniedInScript(err) {
		return driver.CompleteResult{}, wrapError("complete", err)
	}
	if kept {
		p.Retention = driver.RetainForever
	}

	replies := sendScripts(ctx, s.client, []scriptRequest{
		completeScript.request(s.redisKey(p.Key), completeArgs(nil, &p)...),
		markHasStepsScript.request(s.redisKey(g.key), strconv.FormatInt(g.number, 10), boolArg(kept)),
	})
	marked, err := parseScriptReply(replies[1])
	if err != nil && !isUnreadable(err) {
		return driver.CompleteResult{}, opaqueErrorf("idemredis: complete: %v", err)
	}

	// Errors are ignored here, because the entries of the review index then stay due.
	if kept {
		if marked.verdict == verdictRefused {
			_ = s.expireSteps(ctx, g)
		}
		for _, e := range parseIndexEntries(answers[0]) {
			_ = s.expireStepsIfEnded(ctx, e.keyGeneration)
		}
	}
	a, err := parseScriptReply(replies[0])
	return parseCompleteResult(a, err, &p)
}

// isDeniedInScript reports whether a script has failed because the user may not run one of its commands. The text of
// the error depends on the version of the server.
func isDeniedInScript(err error) bool {
	text := err.Error()
	return strings.Contains(text, "NOPERM") || strings.Contains(text, "ACL failure") || strings.Contains(text, "The user executing the script")
}

// expireStepsIfEnded lets the steps of a generation expire if it has ended, and otherwise postpones its entry.
func (s *Store) expireStepsIfEnded(ctx context.Context, g keyGeneration) error {
	a, err := inspectScript.run(ctx, s.client, s.redisKey(g.key), []string{"1"})
	if err != nil && !isUnreadable(err) {
		return err
	}
	if r, _ := decodeRecord(a.bytesAt(2)); err == nil && (r.generation != g.number || r.state == driver.StateCompleted) {
		return s.expireSteps(ctx, g)
	}
	_, err = s.runScripts(ctx, s.stepReviewIndex().setDueAfter(g, stepReviewInterval))
	return err
}

// expireSteps lets the steps of a generation expire after their retention. It removes the generation's entry from the review index
// last, so that a later review repeats the work if expireSteps is interrupted.
func (s *Store) expireSteps(ctx context.Context, g keyGeneration) error {
	steps, err := s.readStepList(ctx, g)
	if err != nil {
		return err
	}

	var longest int64
	requests := make([]scriptRequest, len(steps))
	for i, st := range steps {
		requests[i] = stepsScript.request(st.redisKey, "expire", strconv.FormatInt(st.retentionMillis, 10))
		longest = max(longest, st.retentionMillis)
	}
	if _, err := s.runScripts(ctx, requests...); err != nil {
		return err
	}

	_, err = s.runScripts(ctx, stepsScript.request(s.stepListKey(g), "expire", strconv.FormatInt(longest, 10)), s.stepReviewIndex().remove(g))
	return err
}

func (s *Store) readStepList(ctx context.Context, g keyGeneration) (steps []stepListEntry, err error) {
	a, err := stepsScript.run(ctx, s.client, s.stepListKey(g), []string{"list"})
	for _, pair := range a.nameValuePairs() {
		digits, name, _ := strings.Cut(pair[1], ":")
		retention, _ := strconv.ParseInt(digits, 10, 64)
		steps = append(steps, stepListEntry{redisKey: s.prefix + pair[0], retentionMillis: retention, name: name})
	}
	return steps, err
}

// Steps implements [driver.StepKeeper].
func (s *Store) Steps(ctx context.Context, p driver.StepsParams) (res driver.StepsResult, err error) {
	steps, err := s.readStepList(ctx, keyGeneration{p.Key, p.Generation})
	if err != nil {
		return res, wrapError("list steps", err)
	}

	looks := make([]scriptRequest, len(steps))
	for i, st := range steps {
		looks[i] = inspectScript.request(st.redisKey, "1")
	}
	answers, err := s.runScripts(ctx, looks...)
	if err != nil {
		return res, wrapError("list steps", err)
	}

	for i, a := range answers {
		if r, _ := decodeRecord(a.bytesAt(2)); r.state == driver.StateCompleted {
			res.Steps = append(res.Steps, driver.Step{Name: steps[i].name, CompletedAt: microsToTime(r.leaseEndOrChangedAt)})
		}
	}
	return res, nil
}
