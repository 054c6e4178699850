package idemredis

import (
	"sync"

	"github.com/idem-go/idem/driver"
)

// These limits bound the memory for runs that never end, and the time that one script takes.
const (
	maxRememberedRuns  = 1 << 14
	maxRememberedSteps = 64 // for each run
)

// finishedSteps remembers the steps that this store completed for each running key, so that
// expire_steps.lua can declare their records. It's only a hint, which the script checks against the
// step list.
type finishedSteps struct {
	mu   sync.Mutex
	runs map[driver.Key]runSteps
}

type runSteps struct {
	generation   int64
	steps        []driver.Key
	hasBegunList bool
}

func (f *finishedSteps) add(g keyGeneration, p *driver.CompleteParams) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.runs == nil || len(f.runs) >= maxRememberedRuns {
		f.runs = make(map[driver.Key]runSteps)
	}

	run := f.runs[g.key]
	if run.generation != g.number {
		run = runSteps{generation: g.number}
	}
	if len(run.steps) < maxRememberedSteps {
		run.steps = append(run.steps, p.Key)
	}
	run.hasBegunList = run.hasBegunList || p.StepBegun
	f.runs[g.key] = run
}

// take returns k's steps and forgets them.
func (f *finishedSteps) take(k driver.Key) runSteps {
	f.mu.Lock()
	defer f.mu.Unlock()
	run := f.runs[k]
	delete(f.runs, k)
	return run
}
