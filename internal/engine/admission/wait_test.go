package admission_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/engine/admission"
)

// burstWait is how long a call waits in a burst if its deadline is 10*slow away. That leaves time
// for two slow replies.
const burstWait = 8 * slow

// within returns a context with a deadline.
func within(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// outlastBurst keeps a full gate full until that counts as an overload.
func (g *gate) outlastBurst(t *testing.T) {
	t.Helper()
	g.wantRoom(t, 0) // the burst begins when a call finds no room
	time.Sleep(10 * slow)
}

func TestCallWaitsLongerUntilTheOverloadHasLasted(t *testing.T) {
	t.Parallel()
	withGate(t, func(t *testing.T, g *gate) {
		t.Helper()
		slots := g.take(restingLimit)
		g.wantRefusalAfter(within(t, 10*slow), t, 0, burstWait)
		g.wantRefusalAfter(within(t, 10*slow), t, 0, burstWait)
		g.wantRefusalAfter(within(t, 10*slow), t, 0, slow) // the refusals emptied the queue, but made no room
		free(slots, admission.NoReply)
		g.wantRoom(t, restingLimit) // the refused calls left the queue
	})
}

func TestRoomEndsAnOverload(t *testing.T) {
	t.Parallel()
	withGate(t, func(t *testing.T, g *gate) {
		t.Helper()
		slots := g.take(restingLimit)
		g.outlastBurst(t)
		slots[0].Free(admission.NoReply)
		g.take(1)
		g.wantRefusalAfter(within(t, 10*slow), t, 0, burstWait)
	})
}

func TestCallThatCouldBeInterruptedDoesNotWaitLonger(t *testing.T) {
	t.Parallel()
	withGate(t, func(t *testing.T, g *gate) {
		t.Helper()
		g.take(restingLimit)
		began := time.Now()
		if _, refused := g.Wait(within(t, 10*slow), 0, false); !refused || time.Since(began) != slow {
			t.Errorf("got refused=%v after %v, want a refusal after %v", refused, time.Since(began), slow)
		}
	})
}

func TestCallWithoutANearDeadlineDoesNotWaitLonger(t *testing.T) {
	t.Parallel()
	withGate(t, func(t *testing.T, g *gate) {
		t.Helper()
		g.take(restingLimit)
		g.wantRefusalAfter(t.Context(), t, 0, slow)
		g.wantRefusalAfter(t.Context(), t, 5*slow, slow)
		g.wantRefusalAfter(within(t, 10*slow+time.Nanosecond), t, 0, slow)
	})
}

// overloadWithSlowReplies fills the gate for good, while the store keeps replying slowly.
func (g *gate) overloadWithSlowReplies(t *testing.T) {
	t.Helper()
	g.take(1000)
	var replies sync.WaitGroup
	t.Cleanup(replies.Wait)
	replies.Go(func() {
		for t.Context().Err() == nil {
			g.replySlowly(1)
		}
	})
	g.outlastBurst(t)
}

func TestMessageKeepsItsPlaceOnlyIfItHasTimeForTheLongestWait(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		deadline, startLimit time.Duration // 0 means none
		function             time.Duration
		want                 time.Duration
	}{
		"no limit":                     {want: slow},
		"enough time":                  {deadline: 12 * slow, want: 10 * slow},
		"too little time":              {deadline: 11 * slow, want: slow},
		"too little for its function":  {deadline: 14 * slow, function: 3 * slow, want: slow},
		"only a limit on its start":    {startLimit: time.Hour, want: 10 * slow},
		"start limit is too close":     {deadline: time.Hour, startLimit: 11 * slow, want: slow},
		"deadline is before the limit": {deadline: 11 * slow, startLimit: time.Hour, want: slow},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withGate(t, func(t *testing.T, g *gate) {
				t.Helper()
				g.runFunction(row.function)
				g.overloadWithSlowReplies(t)
				ctx := t.Context()
				if row.deadline > 0 {
					ctx = within(t, row.deadline)
				}
				g.wantRefusalAfter(wait.WithPatience(wait.WithAdmissionTimeout(ctx, row.startLimit)), t, 0, row.want)
			})
		})
	}
}

func TestRetriedMessageKeepsItsPlaceButLeavesTimeToFinish(t *testing.T) {
	t.Parallel()
	withGate(t, func(t *testing.T, g *gate) {
		t.Helper()
		g.overloadWithSlowReplies(t)
		message := wait.WithPatience(within(t, 17*slow))
		g.wantRefusalAfter(message, t, 0, 10*slow)
		g.wantRefusalAfter(message, t, 0, 5*slow)
	})
}

func TestMessageWaitsOutAPauseButNotAnOutage(t *testing.T) {
	t.Parallel()
	withGate(t, func(t *testing.T, g *gate) {
		t.Helper()
		g.take(restingLimit)
		message := wait.WithPatience(within(t, time.Hour))
		g.wantRefusalAfter(message, t, 0, 10*slow)
		g.wantRefusalAfter(message, t, 0, slow)
	})
}

func TestPromptRepliesKeepAMessageInPlaceToo(t *testing.T) {
	t.Parallel()
	withGate(t, func(t *testing.T, g *gate) {
		t.Helper()
		g.take(1000)
		g.replySlowly(1) // or any call would wait for the limit to grow
		g.keepReplyingPromptly(t)
		g.outlastBurst(t)
		g.wantRefusalAfter(wait.WithPatience(within(t, time.Hour)), t, 0, 10*slow)
	})
}

func TestLongWaitEndsSoonAfterItsReasonDoes(t *testing.T) {
	t.Parallel()
	withGate(t, func(t *testing.T, g *gate) {
		t.Helper()
		g.take(1000)
		g.keepReplyingPromptly(t)
		time.AfterFunc(3*slow/2, func() { g.replySlowly(1) }) // the limit is no longer just growing
		g.wantRefusalAfter(t.Context(), t, 0, 3*slow)
	})
}
