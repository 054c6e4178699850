package sqlconn

import (
	"testing"
	"time"
)

func TestStatementIsStoppedOnlyIfThatEndsNoWaitForAStandby(t *testing.T) {
	t.Parallel()
	now := time.Now()
	waiting := Session{MayBeOurs: true, Stoppable: true, Age: time.Second, seen: now}
	working := Session{MayBeOurs: true, Age: time.Second, seen: now}
	hiddenWaiting := Session{Hidden: "1/1", Stoppable: true}
	hiddenWorking := Session{Hidden: "2/1"}

	for name, c := range map[string]struct {
		answer answer
		want   bool // for a statement that can commit
	}{
		"a sign of life":                    {answer{}, false},
		"a lock wait":                       {answer{sessions: []Session{waiting}}, true},
		"a lock wait, without the standby":  {answer{sessions: []Session{waiting}, lacksStandby: true}, false},
		"a lock wait, and work":             {answer{sessions: []Session{waiting, working}}, false},
		"a hidden lock wait":                {answer{sessions: []Session{hiddenWaiting, hiddenWaiting}}, true},
		"a hidden lock wait, seen once":     {answer{sessions: []Session{hiddenWaiting}}, false},
		"a hidden lock wait, and new work":  {answer{sessions: []Session{hiddenWaiting, hiddenWaiting, hiddenWorking}}, false},
		"a lock wait, and long hidden work": {answer{sessions: []Session{waiting, hiddenWorking, hiddenWorking}}, false},
	} {
		for kind, want := range map[requestKind]bool{alone: c.want, committing: c.want, beginning: true, inSession: true} {
			r := &request{kind: kind, since: now.Add(-time.Second)}
			if got := r.mayStop(&c.answer); got != want {
				t.Errorf("%s, request of kind %d: got %v, want %v", name, kind, got, want)
			}
		}
	}
}
