package idemmemory

import (
	"context"
	"slices"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/record"
)

// addBegunStep adds the record of a granted claim to its key's steps, if it's a step.
func (s *Store) addBegunStep(p *driver.ClaimParams, claimed *entry, c record.Clock) {
	parent := s.findUnfinishedParent(p.Step, c)
	if parent == nil {
		return
	}
	// Otherwise, the list would grow with each attempt during an outage.
	if claimed.Attempt > 1 && slices.ContainsFunc(s.steps[parent], func(st step) bool { return st.key == p.Key }) {
		return
	}
	s.addStep(parent, step{key: p.Key, name: p.Step.Name}, c)
}

// BegunSteps implements [driver.BegunStepKeeper].
func (s *Store) BegunSteps(ctx context.Context, p driver.BegunStepsParams) (res driver.BegunStepsResult, err error) {
	if err := ctx.Err(); err != nil {
		return res, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	parent := s.find(p.Key)
	if parent == nil || parent.Generation != p.Generation {
		return driver.BegunStepsResult{Partial: true}, nil
	}
	res.Partial = !parent.LinksAllSteps(p.Generation)

	c := s.clock()
	listed := make(map[driver.Key]bool)
	for _, st := range s.steps[parent] {
		e := s.find(st.key)
		if e == nil || listed[st.key] {
			continue
		}
		listed[st.key] = true
		if shown, found := e.Show(st.key, c); found {
			res.Steps = append(res.Steps, shown)
		}
	}
	return res, nil
}
