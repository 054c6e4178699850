package lazyctx_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/internal/engine/lazyctx"
)

var errCause = errors.New("cause")

func TestContextKeepsTheCauseOfItsEnd(t *testing.T) {
	t.Parallel()
	for name, look := range map[string]func(context.Context){
		"nobody looked": func(context.Context) {},
		"Done":          func(ctx context.Context) { ctx.Done() },
		"a child":       func(ctx context.Context) { _, cancel := context.WithCancel(ctx); defer cancel() },
	} {
		c := &lazyctx.Context{Parent: t.Context()}
		look(c)
		if c.Err() != nil || context.Cause(c) != nil {
			t.Errorf("%s: the context has ended too early: %v, %v", name, c.Err(), context.Cause(c))
		}
		c.Cancel(errCause)
		child, cancel := context.WithCancel(c)
		cancel()
		if context.Cause(c) != errCause || context.Cause(child) != errCause { //nolint:errorlint // the cause must not be wrapped
			t.Errorf("%s: causes %v and %v", name, context.Cause(c), context.Cause(child))
		}
		if <-c.Done(); c.Err() != context.Canceled { //nolint:errorlint // package context returns this very error
			t.Errorf("%s: %v", name, c.Err())
		}
	}
}

func TestErrorOfAnEndedContextDoesNotChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		parent, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		before := &lazyctx.Context{Parent: parent}
		before.Cancel(nil)
		after := &lazyctx.Context{Parent: parent}
		time.Sleep(time.Second)
		synctest.Wait()
		for want, c := range map[error]*lazyctx.Context{context.Canceled: before, context.DeadlineExceeded: after} {
			first := c.Err()
			c.Cancel(nil)
			last := c.Err()
			if <-c.Done(); first != want || last != want || c.Err() != want { //nolint:errorlint // package context returns this very error
				t.Errorf("%v, %v and %v; want %v throughout", first, last, c.Err(), want)
			}
		}
	})
}

// slowParent takes a second to derive a context from, so that two goroutines can overlap.
type slowParent struct{ context.Context }

func (p slowParent) Done() <-chan struct{} {
	time.Sleep(time.Second)
	return p.Context.Done()
}

func TestGoroutinesThatFirstWaitAtTheSameTimeShareAChannel(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx := &lazyctx.Context{Parent: slowParent{t.Context()}}
		channels := make(chan (<-chan struct{}))
		for range 2 {
			go func() { channels <- ctx.Done() }()
		}
		if first, second := <-channels, <-channels; first != second {
			t.Error("got two different channels, want the one that Cancel closes")
		}
	})
}

// routerContext follows its request's current context, as gin's does with ContextWithFallback.
type routerContext struct{ context.Context }

func TestErrDoesNotWaitForAContextThatTheParentSwitchedToLater(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		router := &routerContext{t.Context()}
		c := &lazyctx.Context{Parent: router}
		defer c.Cancel(nil)
		c.Done()

		limited, cancel := context.WithCancel(router.Context)
		router.Context = limited
		cancel()
		if err := c.Err(); err != nil {
			t.Errorf("got %v, although the request is still running", err)
		}
	})
}
