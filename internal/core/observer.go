package core

import (
	"context"
	"log/slog"
	"time"

	"github.com/idem-go/idem/driver"
	api "github.com/idem-go/idem/internal/api"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/outcome"
)

// Info is converted to idem.Info, which documents its fields.
type Info struct {
	Operation   api.Alias
	Guarantee   driver.Guarantee
	Key         string
	Fence       int64
	Attempt     int
	Owner       string
	Ran         bool
	NoEffect    bool
	LeftUnknown bool
	Replayed    bool
	Recorded    bool
	CompletedAt time.Time
	RunTime     time.Duration
}

// Notice is an event during a call.
type Notice struct {
	Kind engine.NoticeKind
	Info Info
	Err  error // may be nil
}

// Observer has the hooks of an idem.Observer, any of which may be nil.
type Observer struct {
	Begin  func(ctx context.Context, info Info) context.Context
	Notice func(ctx context.Context, n Notice)
	End    func(ctx context.Context, info Info, err error, took time.Duration)
}

// ReplaceObserver sets the observer, and notes whether that loses a hook.
func (cfg *Config) ReplaceObserver(o Observer) {
	cfg.observerDropsHook = o.dropsHookOf(&cfg.Observer)
	cfg.Observer = o
}

// ContextFor calls the Begin hook, and returns the context to run the call with.
func (o *Observer) ContextFor(ctx context.Context, info Info) context.Context {
	if o.Begin == nil {
		return ctx
	}
	if observed := o.Begin(ctx, info); observed != nil {
		return observed
	}
	return ctx
}

// dropsHookOf reports whether o lacks a hook that earlier has. It returns false if o has no hooks
// at all, because the only use of an empty observer is to turn off the earlier observer.
func (o *Observer) dropsHookOf(earlier *Observer) bool {
	if o.Begin == nil && o.Notice == nil && o.End == nil {
		return false
	}
	return o.Begin == nil && earlier.Begin != nil || o.Notice == nil && earlier.Notice != nil || o.End == nil && earlier.End != nil
}

// sendNotice recovers from a panic in the observer, because the engine still has to store the
// outcome or release the key.
func (op *Operation) sendNotice(ctx context.Context, to Observer, n Notice) {
	if to.Notice == nil {
		return
	}
	if err := outcome.Guard(func() error { to.Notice(ctx, n); return nil }); err != nil {
		op.Logger().LogAttrs(ctx, slog.LevelError, "idem: Observer.Notice panicked", slog.String("error", err.Error()))
	}
}
