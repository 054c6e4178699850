package differential

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
)

var errDeclined = errors.New("the balance is too low")

// call is one of the two transactions of a race.
type call struct {
	key  string
	runs int // how often its body was called
	err  error
}

type raceResult struct {
	calls  [2]call
	waited bool // the second call waited for a lock while the first was paused
}

// keyCount makes keys ascending, so that they're neighbors in the index.
var keyCount atomic.Int64

// race runs the pattern twice. The first call pauses before the statement at pauseAt, or before it
// returns if there's no such statement, until the second call ends or waits for a lock.
func (b *Bank) race(t *testing.T, p *Pattern, w *Way, pauseAt int) (res raceResult) {
	t.Helper()
	b.exec(t, "DELETE FROM @accounts", "DELETE FROM @entries", "INSERT INTO @accounts VALUES (1, 100, 0)", "INSERT INTO @entries VALUES (1, 100)")
	for i := range res.calls {
		res.calls[i].key = fmt.Sprintf("key-%08d", keyCount.Add(1))
		if w.Prepare != nil {
			testenv.Must(t, w.Prepare(res.calls[i].key))
		}
	}

	paused, proceed := make(chan struct{}), make(chan struct{})
	pause := sync.OnceFunc(func() {
		close(paused)
		<-proceed
	})
	firstEnded := b.start(p, w, &res.calls[0], func(position int) {
		if position == pauseAt {
			pause()
		}
	})
	select {
	case <-paused:
	case <-firstEnded:
		t.Fatalf("%s: %s: the first call ended before statement %d: %v", w.Name, p.Name, pauseAt, res.calls[0].err)
	}

	secondEnded := b.start(p, w, &res.calls[1], func(int) {})
	waited, err := b.awaitEndOrLockWait(t.Context(), secondEnded)
	close(proceed)
	<-firstEnded
	<-secondEnded
	testenv.Must(t, err)
	res.waited = waited
	return res
}

// start runs c in the background, and returns a channel that's closed once c has its result.
func (b *Bank) start(p *Pattern, w *Way, c *call, reached func(position int)) <-chan struct{} {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		c.err = w.Run(c.key, func(ctx context.Context) error {
			c.runs++
			return b.apply(ctx, p, reached)
		})
	}()
	return ended
}

// apply runs the pattern's statements. It calls reached before each one and after the last.
func (b *Bank) apply(ctx context.Context, p *Pattern, reached func(position int)) error {
	for position, s := range p.statements {
		reached(position)
		send := b.Client.Exec
		if strings.HasPrefix(s.sql, "SELECT") {
			send = b.Client.Number
		}
		n, err := send(ctx, b.withTableNames(s.sql))
		if err != nil {
			return err
		}
		if s.isCondition && n <= 0 {
			return errDeclined
		}
	}
	reached(len(p.statements))
	return nil
}

// awaitEndOrLockWait returns once ended is closed or a transaction waits for a lock on one of the
// tables. On SQLite, it returns immediately, because a second transaction always waits for the
// first.
func (b *Bank) awaitEndOrLockWait(ctx context.Context, ended <-chan struct{}) (waits bool, err error) {
	if b.Server == testenv.SQLite {
		return false, nil
	}
	poll := time.NewTicker(5 * time.Millisecond)
	defer poll.Stop()
	for !waits && err == nil {
		select {
		case <-ended:
			return false, nil
		case <-poll.C:
			waits, err = HasLockWait(ctx, b.DB, b.Server, b.Prefix)
		}
	}
	return waits, err
}
