package conformance

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/idem-go/idem"
)

var executeExactlyOnceCases = []testCase{
	{
		"execute/inbox-commits-once",
		"Under ExactlyOnce, idem.Execute commits the function's writes once and replays its result to duplicates, even through another handle.",
		needs{declaresExactlyOnce}, exactlyOnceCommitsOnce,
	},
	{
		"execute/inbox-rolls-back",
		"If an ExactlyOnce function fails, idem.Execute rolls back its writes and returns its error, and the next call runs the function " +
			"again as attempt 1.",
		needs{declaresExactlyOnce}, exactlyOnceRollsBack,
	},
	{
		"execute/one-of-many-inboxes-commits",
		"When concurrent ExactlyOnce calls use the same key and WithWait, exactly one commits its writes, and the rest receive its result.",
		needs{declaresExactlyOnce}, oneExactlyOnceCallCommits,
	},
	{
		"execute/wrapped-driver-keeps-its-promise",
		"If the driver is wrapped to add a prefix to every key, idem.Execute still runs a function once and replays its result under each " +
			"declared guarantee, while the same call without the wrapper runs the function again.",
		nil, wrappedDriverKeepsGuarantees,
	},
}

// effectWriter returns a function that writes one effect.
func (s *suite) effectWriter(id string) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) { return "ran", s.h.Effect(ctx, id) }
}

func exactlyOnceCommitsOnce(s *suite) {
	id := newID()
	res, err := s.execute(s.newOperation(s.d, idem.ExactlyOnce), s.effectWriter(id))
	if err != nil || res.Value != "ran" || !res.Recorded {
		s.Errorf("the call returned %q (recorded %v), %v; want a new run", res.Value, res.Recorded, err)
	}
	for _, d := range s.openHandles(2) {
		s.wantReplay(s.newOperation(d, idem.ExactlyOnce), "ran")
	}
	s.wantEffects(id, 1)
}

func exactlyOnceRollsBack(s *suite) {
	id := newID()
	op := s.newOperation(s.d, idem.ExactlyOnce)
	failure := errors.New("declined")
	_, err := s.execute(op, func(ctx context.Context) (string, error) {
		_, err := s.effectWriter(id)(ctx)
		return "", errors.Join(failure, err)
	})
	if !errors.Is(err, failure) {
		s.Errorf("the call returned %v, want the failure of the function", err)
	}
	s.wantEffects(id, 0)
	if res, err := s.execute(op, s.effectWriter(id)); err != nil || res.Replayed || res.Attempt != 1 {
		s.Errorf("the next call returned replayed %v, attempt %d, %v; want a first run", res.Replayed, res.Attempt, err)
	}
	s.wantEffects(id, 1)
}

func oneExactlyOnceCallCommits(s *suite) {
	id := newID()
	var ops []*idem.Operation
	for _, d := range s.openHandles(4) {
		ops = append(ops, s.newOperation(d, idem.ExactlyOnce, idem.WithWait(longDuration)))
	}
	var replayed atomic.Int32
	s.runConcurrently(16, func(i int) {
		res, err := s.execute(ops[i%len(ops)], s.effectWriter(id))
		if err != nil || res.Value != "ran" {
			s.Errorf("a call returned %q, %v; want the result of the only run", res.Value, err)
		}
		if res.Replayed {
			replayed.Add(1)
		}
	})
	if n := replayed.Load(); n != 15 {
		s.Errorf("%d calls were replayed, want 15", n)
	}
	s.wantEffects(id, 1)
}

func wrappedDriverKeepsGuarantees(s *suite) {
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce, idem.ExactlyOnce} {
		if !s.caps.Guarantees.Has(g) {
			continue
		}
		scope := idem.WithScope(g.String())
		s.wantRun(s.newOperation(prefixingDriver{s.d}, g), scope)
		s.wantReplay(s.newOperation(prefixingDriver{s.d}, g), "ran", scope)
		s.wantRun(s.newOperation(s.d, g), scope)
	}
}
