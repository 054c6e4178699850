package idemmemory

import (
	"context"
	"slices"

	"github.com/idem-go/idem/driver"
)

// step is a finished step of a key.
type step struct {
	key  driver.Key // of the step's record
	name string
}

// halfDone reports whether the record has no outcome, but has an input or a finished step.
func (r *record) halfDone() bool {
	return r.state != driver.StateCompleted && (r.hasSteps || r.outcome != nil)
}

// addStep pins the record r of a finished step, if the generation that it belongs to is open.
func (s *Store) addStep(now instant, r *record, of *driver.StepOf) {
	parent := s.find(of.Key)
	if parent == nil || parent.generation != of.Generation || parent.state == driver.StateCompleted || now >= parent.gone() {
		return
	}

	again := r.pinned
	r.pinned = true
	steps := s.steps[parent]
	if again { // its first outcome was corrected
		steps = slices.DeleteFunc(steps, func(st step) bool { return st.key == r.key })
	}
	s.steps[parent] = append(steps, step{key: r.key, name: of.Name})
	parent.hasSteps = true
	s.enqueue(now, parent)
}

// unpinSteps lets the steps of a key expire.
func (s *Store) unpinSteps(parent *record) {
	if !parent.hasSteps {
		return
	}

	now := s.now()
	for _, st := range s.steps[parent] {
		r := s.find(st.key)
		if r == nil || !r.pinned {
			continue
		}
		r.pinned = false
		if now >= r.gone() {
			s.remove(r)
		} else {
			s.enqueue(now, r)
		}
	}
}

// dropSteps separates a record from the steps of its generation, which has ended.
func (s *Store) dropSteps(parent *record) {
	s.unpinSteps(parent)
	delete(s.steps, parent)
	parent.hasSteps = false
}

// eraseSteps deletes the records of the steps of a key.
func (s *Store) eraseSteps(parent *record) {
	for _, st := range s.steps[parent] {
		if r := s.find(st.key); r != nil {
			s.remove(r)
		}
	}
	s.dropSteps(parent)
}

// Steps implements [driver.StepKeeper].
func (s *Store) Steps(ctx context.Context, p driver.StepsParams) (res driver.StepsResult, err error) {
	if err := ctx.Err(); err != nil {
		return res, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	parent := s.find(p.Key)
	if parent == nil || parent.generation != p.Generation {
		return res, nil
	}
	for _, st := range s.steps[parent] {
		if r := s.find(st.key); r != nil && r.state == driver.StateCompleted {
			res.Steps = append(res.Steps, driver.Step{Name: st.name, CompletedAt: r.end.date()})
		}
	}
	return res, nil
}
