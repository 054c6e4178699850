package tiny

import (
	"context"

	"github.com/idem-go/idem/driver"
)

// withStepRetention keeps a step from expiring while its call could still run again. If r is a step
// whose generation has no outcome yet, it returns r with unlimited retention.
func (s *Store) withStepRetention(r Record) Record {
	if r.Step == nil {
		return r
	}
	if of := s.Records[r.Step.Key]; of.Generation == r.Step.Generation && of.State != driver.StateCompleted {
		r.Retention = driver.RetainForever
	}
	return r
}

// Steps implements [driver.StepKeeper].
func (s *Store) Steps(_ context.Context, p driver.StepsParams) (driver.StepsResult, error) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	return driver.StepsResult{Steps: s.steps(p.Key, p.Generation)}, nil
}

func (s *Store) steps(k driver.Key, generation int64) (steps []driver.Step) {
	for own, r := range s.Records {
		if r.Step != nil && r.Step.Key == k && r.Step.Generation == generation {
			steps = append(steps, driver.Step{Name: r.Step.Name, CompletedAt: r.EndedAt, Key: own})
		}
	}
	return steps
}

// BegunSteps implements [driver.BegunStepKeeper].
func (s *Store) BegunSteps(_ context.Context, p driver.BegunStepsParams) (driver.BegunStepsResult, error) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	parent := s.Records[p.Key]
	res := driver.BegunStepsResult{Partial: parent.Generation != p.Generation || !parent.BegunKept}
	for k, r := range s.Records {
		step := r.toDriverRecord(k, s.Now())
		if of := r.BegunIn; of != nil && of.Key == p.Key && of.Generation == p.Generation && step.State != 0 {
			res.Steps = append(res.Steps, step)
		}
	}
	return res, nil
}
