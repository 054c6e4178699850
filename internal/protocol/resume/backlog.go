package resume

import (
	"sync/atomic"
	"time"
)

const (
	// reportBacklogAfter is how long a lane's due keys wait for its slots before that's reported.
	reportBacklogAfter = time.Minute

	// finishedPerFailure is how many runs must have finished for each that didn't. If more fail, the provider
	// may be struggling, and a higher limit would be bad advice.
	finishedPerFailure = 10
)

// backlogWatch notices when only a lane's limit keeps its calls from finishing sooner.
type backlogWatch struct {
	finished, unfinished atomic.Int64

	// Only the lane's scan uses these.
	waited   time.Duration
	reported bool
}

// reset begins a new count, once the lane has caught up.
func (w *backlogWatch) reset() {
	w.waited = 0
	w.finished.Store(0)
	w.unfinished.Store(0)
}

func (w *backlogWatch) noteRun(finished bool) {
	if finished {
		w.finished.Add(1)
	} else {
		w.unfinished.Add(1)
	}
}

// noteWait adds a wait for a slot, and returns true the first time that such waits are worth reporting. It
// judges each minute by itself, so that an outage's failures don't hide the backlog that follows it.
func (w *backlogWatch) noteWait(d time.Duration) (report bool) {
	if w.waited += d; w.reported || w.waited < reportBacklogAfter {
		return false
	}
	w.reported = w.finished.Load() > finishedPerFailure*w.unfinished.Load()
	w.reset()
	return w.reported
}
