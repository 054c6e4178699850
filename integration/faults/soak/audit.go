package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/idem-go/idem"
)

// judge counts the answer of a call by its kind, and compares it with the ledger.
func (s *soak) judge(key string, g idem.Guarantee, res idem.Result[string], err error) {
	n := &s.answers
	e, ours := errors.AsType[*idem.Error](err)
	replay, failure := errors.AsType[*idem.ReplayedError](err)
	domain, isDomain := errors.AsType[*refusal](err)
	switch {
	case err == nil && res.Replayed:
		n.replayed.Add(1)
		s.recorded(key, g, res.Value)
	case err == nil:
		n.fresh.Add(1)
		if res.Recorded {
			s.recorded(key, g, res.Value)
		}
	case failure && !ours:
		n.replayed.Add(1)
		s.recorded(key, g, replay.Message)
	case isDomain && !ours:
		n.failed.Add(1)
		if res.Recorded {
			s.recorded(key, g, domain.run)
		}
	case !ours:
		n.failed.Add(1)
	case errors.Is(e.Reason, idem.ErrInProgress):
		n.inProgress.Add(1)
	case errors.Is(e.Reason, idem.ErrOutcomeUnknown):
		n.unknown.Add(1)
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		n.cancelled.Add(1)
	case errors.Is(e.Reason, idem.ErrStore), errors.Is(e.Reason, idem.ErrLeaseLost):
		n.store.Add(1)
	default:
		s.violationf("%s: %v", key, err)
	}
}

// audit checks the keys of the epoch, through a driver without faults. Each stored outcome must be
// replayed. An ExactlyOnce key must have at most one effect, and exactly one if it has an outcome.
func (s *soak) audit() {
	ctx, cancel := context.WithTimeout(context.Background(), auditDeadline)
	defer cancel()
	counts := map[string]int{}
	if s.effectTable != nil {
		var err error
		if counts, err = s.effectTable.effects(ctx, s.prefix()); err != nil {
			s.violationf("counting effects: %v", err)
			return
		}
	}
	for g, op := range s.auditor {
		for i := range keysAnEpoch {
			key := fmt.Sprintf("%s%v %d", s.prefix(), g, i)
			known := s.known(key)
			if g == idem.ExactlyOnce {
				s.count(counts[key])
				if n := counts[key]; n > 1 || n == 0 && known != "" {
					s.violationf("%s: %d effects, the outcome is %q", key, n, known)
				}
			}
			if known != "" && !s.hopeless() {
				s.audited.Add(1)
				s.replay(ctx, key, op, known)
			}
		}
	}
}

// replay checks that a call of the key returns the outcome that is known.
func (s *soak) replay(ctx context.Context, key string, op *idem.Operation, known string) {
	value, err := idem.Execute(ctx, key, func(context.Context) (string, error) {
		return "", errors.New("the function ran again during the audit")
	}, idem.On(op), idem.WithFingerprint("the request of "+key))
	if e, ok := errors.AsType[*idem.ReplayedError](err); ok {
		value, err = e.Message, nil
	}
	if err != nil || value != known {
		s.violationf("%s: a call returns %q, %v; the stored outcome was %q", key, value, err, known)
	}
}
