package sockets

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/internal/wait"
)

func TestSocketIsClosedOnlyIfItsStatementIsNotRunning(t *testing.T) {
	t.Parallel()
	const answerAfter = time.Hour

	// server returns the ages of the statements, some time after the request was sent.
	type server func(waited time.Duration) ([]time.Duration, error)
	for name, c := range map[string]struct {
		server      server
		least, most time.Duration // how long the request waits
	}{
		"slow":   {func(d time.Duration) ([]time.Duration, error) { return []time.Duration{d}, nil }, answerAfter, answerAfter},
		"queued": {func(d time.Duration) ([]time.Duration, error) { return []time.Duration{d - 3*time.Second}, nil }, answerAfter, answerAfter},
		"missed once": {func(d time.Duration) ([]time.Duration, error) {
			if d < 5*time.Second {
				return nil, nil
			}
			return []time.Duration{d}, nil
		}, answerAfter, answerAfter},
		"lost":    {func(time.Duration) ([]time.Duration, error) { return nil, nil }, 3 * time.Second, 8 * time.Second},
		"earlier": {func(d time.Duration) ([]time.Duration, error) { return []time.Duration{d + time.Minute}, nil }, 3 * time.Second, 8 * time.Second},
		"busy":    {func(time.Duration) ([]time.Duration, error) { return []time.Duration{2 * time.Second}, nil }, 3 * time.Second, 17 * time.Second},
		"unknown": {func(time.Duration) ([]time.Duration, error) { return nil, errors.ErrUnsupported }, time.Minute, time.Minute + 3*time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				near, far := net.Pipe()
				set := &Set{open: map[*socket]struct{}{}}
				conn := &socket{Conn: near, set: set}
				set.open[conn] = struct{}{}
				sent := time.Now()
				conn.asked.Store(int64(now()))

				go Watch{Ask: 3 * time.Second, Limit: time.Minute, Running: func(ctx context.Context) (Statements, error) {
					wait.Sleep(ctx, Settle)
					ages, err := c.server(time.Since(sent))
					return Statements{Ages: ages}, err
				}}.Run(t.Context(), set)
				defer time.AfterFunc(answerAfter, func() { _ = far.Close() }).Stop()

				_, err := conn.Read(make([]byte, 1))
				if waited := time.Since(sent); waited < c.least || waited > c.most {
					t.Errorf("got %v after %v, want the end after %v to %v", err, waited, c.least, c.most)
				}
			})
		})
	}
}
