package idemredis

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/idem-go/idem/driver"
)

// begunListKey names the hash whose fields are the keys of g's begun steps. Unlike the list of finished
// steps, it always has an expiry, and so needs no entry in the review index.
func (s *Store) begunListKey(g keyGeneration) string { return s.prefix + "~begun:" + g.String() }

// claimStep claims a step and adds it to its generation's begun steps in one round trip.
//
// If the Redis user isn't allowed to use the list, flagBegunStepsKept is cleared on the step's parent.
func (s *Store) claimStep(ctx context.Context, p *driver.ClaimParams) (driver.ClaimResult, error) {
	g := keyGeneration{p.Step.Key, p.Step.Generation}
	life := strconv.FormatInt(driver.BegunStepLife.Milliseconds(), 10)
	replies := sendScripts(ctx, s.client, []scriptRequest{
		stepsScript.request(s.begunListKey(g), "begin", p.Key.String(), life),
		claimScript.request(s.redisKey(p.Key), claimArgs(nil, p, false)...),
	})
	a, err := parseScriptReply(replies[1])
	res, err := parseClaimResult(a, err, p)
	if err != nil || res.Decision != driver.DecisionClaimed {
		return res, err
	}

	_, err = parseScriptReply(replies[0])
	if err != nil && isDeniedInScript(err) {
		_, err = unlistedStepScript.run(ctx, s.client, s.redisKey(g.key), []string{strconv.FormatInt(g.number, 10)})
	}
	if err != nil {
		return driver.ClaimResult{}, opaqueErrorf("idemredis: claim: cannot list the step: %v", err)
	}
	return res, nil
}

// BegunSteps implements [driver.BegunStepKeeper]. It takes two round trips, or one if no step began.
func (s *Store) BegunSteps(ctx context.Context, p driver.BegunStepsParams) (res driver.BegunStepsResult, err error) {
	g := keyGeneration{p.Key, p.Generation}
	answers, err := s.runScripts(ctx,
		inspectScript.request(s.redisKey(p.Key), "1"),
		stepsScript.request(s.begunListKey(g), "list"),
		stepsScript.request(s.stepListKey(g), "list")) // a finished step can outlast the other list
	if err != nil && isDeniedInScript(err) {
		return driver.BegunStepsResult{Partial: true}, nil
	}
	if err != nil {
		return res, wrapError("list steps", err)
	}
	parent, _ := decodeRecord(answers[0].bytesAt(2))
	res.Partial = parent.generation != p.Generation || !parent.hasFlag(flagBegunStepsKept)

	steps := slices.Concat(s.parseStepList(answers[1]), s.parseStepList(answers[2]))
	slices.SortFunc(steps, func(a, b stepListEntry) int { return strings.Compare(a.redisKey, b.redisKey) })
	steps = slices.CompactFunc(steps, func(a, b stepListEntry) bool { return a.redisKey == b.redisKey })
	if answers, err = s.inspectSteps(ctx, steps); err != nil {
		return driver.BegunStepsResult{}, wrapError("list steps", err)
	}
	for i, a := range answers {
		key, _ := parseKey(strings.TrimPrefix(steps[i].redisKey, s.prefix))
		if step, found := parseInspectReply(key, a); found {
			res.Steps = append(res.Steps, step)
		}
	}
	return res, nil
}
