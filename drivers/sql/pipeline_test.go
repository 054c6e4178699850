package idemsql

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/testenv"
)

func TestOutcomeIsSentWithTheCommitOnlyIfNothingCanNeedASecondStatement(t *testing.T) {
	t.Parallel()
	type completion struct {
		cannotPipeline bool
		replies        staging
		change         func(*driver.CompleteParams)
		want           []error
		requests       []string
	}
	const pipelined = "public.complete or fail"
	asStep := func(c *driver.CompleteParams) {
		c.Step = &driver.StepOf{Key: stagedClaim("checkout").Key, Generation: 1, Name: "pay"}
	}
	runStagedCases(t, map[string]completion{
		"in the default table": {requests: []string{pipelined, "COMMIT", "no public.complete", "no native rollback"}},
		"in a tenant's table": {
			replies:  staging{"claim in tx": {stagedClaimIn("tenant", "{tenant}")}},
			requests: []string{"complete or fail", "COMMIT"},
		},
		"in an unknown table": {
			replies:  staging{"claim in tx": {stagedClaimIn(nil, nil)}},
			requests: []string{"public.complete", "COMMIT", "no native rollback"},
		},
		"the client is busy": {cannotPipeline: true, requests: []string{"public.complete", "COMMIT"}},
		"an unknown outcome": {
			change: func(c *driver.CompleteParams) {
				c.To = driver.StateUncertain
				c.Outcome = nil
			},
			replies:  staging{"public.read": {stagedRow(stagedOwnClaim)}},
			requests: []string{"public.rewrite", "COMMIT"},
		},
		"a step": {change: asStep, requests: []string{"public.link", pipelined, "COMMIT"}},
		"a step whose link deadlocks": {
			change: asStep, replies: staging{"public.link": {{err: errDeadlock}}},
			want: []error{driver.ErrConflict}, requests: []string{"ROLLBACK", "no COMMIT"},
		},
		"another key's outcome": {
			change: func(c *driver.CompleteParams) { c.Key.ID = "other" },
			want:   []error{driver.ErrInvalid}, requests: []string{"ROLLBACK", "no COMMIT"},
		},
		"an outcome that's too large": {
			change: func(c *driver.CompleteParams) { c.Outcome = []byte("more than ten bytes") },
			want:   []error{driver.ErrTooLarge}, requests: []string{"ROLLBACK", "no COMMIT"},
		},
		"a lost claim": {
			replies: staging{pipelined: {{err: stateError("22P02")}}},
			want:    []error{errIgnoredStatementFailure}, requests: []string{"ROLLBACK", "no close"},
		},
		"a deadlock": {
			replies: staging{pipelined: {{err: errDeadlock}}},
			want:    []error{driver.ErrConflict}, requests: []string{"ROLLBACK", "no close"},
		},
		"a rejected commit": {
			replies: staging{"COMMIT": {{err: errConstraint}}},
			want:    []error{errConstraint}, requests: []string{"no native rollback"},
		},
		"a commit without a reply": {
			replies: staging{"COMMIT": {stagedFailure}},
			want:    []error{driver.ErrUnknown}, requests: []string{"kill session"},
		},
		"a connection that hangs": {replies: staging{pipelined: {stagedHang}}, want: []error{driver.ErrUnknown}},
	}, func(t *testing.T, c completion) {
		t.Helper()
		pool := &stagedNativePool{pipelines: !c.cannotPipeline}
		s := pool.newStore(t, pool, c.replies)
		s.db.maxOutcome = 10
		p := stagedClaim("order")
		outcome := stagedCompletion(p)
		if c.change != nil {
			c.change(&outcome)
		}

		res, err := s.callWithOutcome(t.Context(), p, outcome)
		wantExactly(t, err, c.want...)
		if got := res.Complete.CompletedAt.UnixMicro(); err == nil && got != stagedNow {
			t.Errorf("got the completion time %d, want %d", got, stagedNow)
		}
		s.settle()
		s.wantRequests(c.requests...)
	})
}

// The COMMIT is never sent, so the engine can safely run the function again.
func TestConnectionThatDiedBeforeThePipelinedCommitIsAConflict(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		pool := &stagedNativePool{pipelines: true}
		s := pool.newStore(t, pool, nil)
		_, err := s.call(t.Context(), "order", func(ctx context.Context) error {
			err := txFromContext(ctx, driver.TransactionKey{}).begunBy.conn.Do(ctx, func(ctx context.Context) error {
				<-ctx.Done()
				return ctx.Err()
			})
			if !errors.Is(err, sqlconn.ErrSilent) {
				t.Errorf("got %v from a request that hangs, want ErrSilent", err)
			}
			return nil
		})
		wantExactly(t, err, driver.ErrConflict)
		testenv.WantMessage(t, err, "was not committed")
	})
}

// An aborted request also fails with an error, but the server may have run its COMMIT by then.
func TestPipelinedCommitThatFailsOnAnAbandonedConnectionIsUnknown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var conn *sqlconn.Conn
		failure := stagedFailure
		// Abandon the connection through a second request, because the watchdog would also wake the
		// caller, which could then return before the failure arrives.
		failure.first = func(ctx context.Context) {
			impatient, cancel := context.WithTimeout(ctx, time.Millisecond)
			defer cancel()
			_ = conn.Do(impatient, func(context.Context) error {
				time.Sleep(time.Second)
				return nil
			})
		}

		pool := &stagedNativePool{pipelines: true}
		s := pool.newStore(t, pool, staging{"public.complete or fail": {failure}})
		_, err := s.call(t.Context(), "order", func(ctx context.Context) error {
			conn = txFromContext(ctx, driver.TransactionKey{}).begunBy.conn
			return nil
		})
		wantExactly(t, err, driver.ErrUnknown)
	})
}
