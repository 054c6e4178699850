package timeouts

import (
	"context"
	"slices"
	"sync"
)

// deadlines holds the contexts that were handed to timeout middleware.
type deadlines struct {
	mu       sync.Mutex
	contexts []*manualDeadline
}

func (d *deadlines) add(parent context.Context) context.Context {
	d.mu.Lock()
	defer d.mu.Unlock()
	ctx := &manualDeadline{Context: parent, done: make(chan struct{})}
	d.contexts = append(d.contexts, ctx)
	return ctx
}

// expire ends the contexts that exist so far, from the outermost to the innermost.
func (d *deadlines) expire() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, ctx := range d.contexts {
		ctx.expire()
	}
}

// OnExpiry has f run when a context from [Payment.Limit] ends, before the handler continues.
func OnExpiry(limited context.Context, f func()) {
	if deadline, ok := limited.(*manualDeadline); ok {
		deadline.AfterFunc(f)
	}
}

// manualDeadline is a context that ends with [context.DeadlineExceeded] on demand, and only then.
type manualDeadline struct {
	context.Context

	done chan struct{}

	mu       sync.Mutex
	children []func()
}

func (m *manualDeadline) Done() <-chan struct{} { return m.done }

func (m *manualDeadline) Err() error {
	select {
	case <-m.done:
		return context.DeadlineExceeded
	default:
		return nil
	}
}

// AfterFunc is called by package context for each derived context. Without it, those would end in
// another goroutine, some time after expire returns.
func (m *manualDeadline) AfterFunc(endChild func()) (stop func() bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.children = append(m.children, endChild)
	return func() bool { return false }
}

func (m *manualDeadline) expire() {
	m.mu.Lock()
	close(m.done)
	children := slices.Clone(m.children)
	m.mu.Unlock()

	for _, endChild := range children {
		endChild()
	}
}
