package idem

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/outcome"
)

// Info describes a call and its outcome.
type Info struct {
	Operation   Alias
	Guarantee   Guarantee
	Key         string        // as given to the call
	Fence       int64         // the fencing token of the run whose outcome this is; 0: none
	Attempt     int           // the number of that run, from 1; 0: none
	Owner       string        // which process runs or ran the key, see WithOwner; empty: not known
	Ran         bool          // the function of this call ran, and the call returns its result or error
	NoEffect    bool          // the function ran and called Attempt.NoEffect, so the next call runs it again
	Replayed    bool          // the call got a stored outcome; its function did not run
	Recorded    bool          // the outcome is stored: duplicates get it
	CompletedAt time.Time     // when the outcome was stored, by the store's clock; zero: it was not stored
	RunTime     time.Duration // how long the function ran in this call; 0 unless Observer.End is set
}

// Observer is a set of functions that idem calls during each call, for example to count or trace
// it. Any of them may be nil. They run in the goroutine of the call and delay it, so they should
// return quickly. Notice is also called from other goroutines. If Notice panics, the panic is
// logged and the call continues.
type Observer struct {
	// Begin is called before the store is asked. The call's function runs with the context that Begin
	// returns.
	Begin func(ctx context.Context, info Info) context.Context
	// Notice is called for events during the call, such as a lost lease; see [NoticeKind].
	Notice func(ctx context.Context, n Notice)
	// End is called once for each Begin, with the error that the call returns. If the call's function
	// panics or calls [runtime.Goexit], err is nil.
	End func(ctx context.Context, info Info, err error, took time.Duration)
}

// WithObserver sets the functions that idem calls during each call, for example to count or trace
// it. Default: none.
func WithObserver(o Observer) Option {
	return settingOption(func(s *settings, _ *Operation) error { s.observer = o; return nil })
}

// WithOwner sets a function that describes who runs a key, so that people can find the process that
// blocks a key. The description is stored with the key. [Operation.Inspect] returns it, and an
// [Error] and an [Info] contain it. At most 128 bytes are stored.
//
// idem calls f once per call of the operation. It can take the ID of a trace from ctx: if there is
// an [Observer], ctx is the context that Begin returned. Default: the process ID and the name of
// the host.
func WithOwner(f func(ctx context.Context) string) Option {
	return settingOption(func(s *settings, _ *Operation) error { s.owner = f; return errIfNil("WithOwner", f == nil) })
}

var defaultOwner = func() string {
	host, err := os.Hostname()
	if err != nil {
		host = "an unknown host"
	}
	return fmt.Sprintf("process %d on %s", os.Getpid(), host)
}()

// describeOwner returns the description of the owner that is stored with the key.
func (s *settings) describeOwner(ctx context.Context) string {
	owner := defaultOwner
	if s.owner != nil {
		owner = strings.Clone(s.owner(ctx))
	}
	if len(owner) > driver.MaxOwner {
		owner = strings.ToValidUTF8(owner[:driver.MaxOwner], "")
	}
	return owner
}

// NoticeKind says which event a [Notice] reports.
type NoticeKind uint8

// The kinds of notices.
const (
	NoticeWaiting     = NoticeKind(engine.NoticeWaiting)     // the call waits, because another call is running the key
	NoticeTakeover    = NoticeKind(engine.NoticeTakeover)    // the call takes over a key whose lease has expired, or that was left unfinished
	NoticeLeaseLost   = NoticeKind(engine.NoticeLeaseLost)   // the lease ended while the function ran
	NoticeNotRecorded = NoticeKind(engine.NoticeNotRecorded) // the outcome could not be stored, or the key could not be released
	NoticeFailedOpen  = NoticeKind(engine.NoticeFailedOpen)  // the store failed, and the function runs without protection
	NoticeRetry       = NoticeKind(engine.NoticeRetry)       // a request to the store failed and is repeated
	NoticeResumed     = NoticeKind(engine.NoticeResumed)     // [Operation.Resume] runs an unfinished function again
	NoticeNotResumed  = NoticeKind(engine.NoticeNotResumed)  // an unfinished function cannot be resumed, or the input of a call was not stored

	// NoticeUnclassified says that a failure is stored as permanent only because idem does not know
	// its error, or that the failure of a later run is not stored because the program has not
	// classified it. Each is sent once for each operation and type of error; see [ClassifierFunc].
	NoticeUnclassified = NoticeKind(engine.NoticeUnclassified)

	// NoticeIgnoredField says that a field of a request is not compared, or that a field of a result
	// is not stored. It is sent once for each operation and field.
	NoticeIgnoredField = NoticeKind(engine.NoticeIgnoredField)

	// NoticeTransaction says that an ExactlyOnce function has succeeded, but its effect and its
	// outcome were not in one transaction. Either the function has committed the transaction, or it
	// has never asked for it, or, on PostgreSQL, it has written nothing in it. The last two are
	// reported once for each operation; a function that had nothing to write is right. It is also sent
	// once if an AtLeastOnce or AtMostOnce function uses a MongoDB transaction of its caller, and each
	// time that a function of [AfterCommit] panics or is refused.
	NoticeTransaction = NoticeKind(engine.NoticeTransaction)

	// NoticeHazard says that the program uses a form that can repeat an effect, or give one caller
	// the answer of another. Its error says what to write instead. Each form is reported once for
	// each operation.
	NoticeHazard = NoticeKind(engine.NoticeHazard)
)

// String returns the kind as a short phrase.
func (k NoticeKind) String() string {
	switch k {
	case NoticeWaiting:
		return "waiting"
	case NoticeTakeover:
		return "takeover"
	case NoticeLeaseLost:
		return "lease lost"
	case NoticeNotRecorded:
		return "outcome not recorded"
	case NoticeFailedOpen:
		return "failed open"
	case NoticeRetry:
		return "retry"
	case NoticeResumed:
		return "resumed"
	case NoticeNotResumed:
		return "not resumed"
	case NoticeUnclassified:
		return "unclassified error"
	case NoticeIgnoredField:
		return "ignored field"
	case NoticeTransaction:
		return "misused transaction"
	case NoticeHazard:
		return "hazard"
	case NoticeDeadLetter:
		return "dead letter"
	case NoticeUnknownAcknowledged:
		return "unknown outcome acknowledged"
	case NoticeRepeatedFailure:
		return "repeated failure"
	default:
		return "notice"
	}
}

// Notice reports an event during a call.
type Notice struct {
	Kind NoticeKind
	Info Info
	Err  error // may be nil
}

// Notify implements [engine.Task]. It also logs the events that somebody may have to act on.
func (c *call) Notify(ctx context.Context, n engine.Notice) {
	info := c.info()
	info.Fence, info.Attempt, info.Owner = n.Fence, n.Attempt, n.Owner
	kind := NoticeKind(n.Kind)
	if simulation := engine.SimulationOf(ctx); simulation != nil {
		simulation.Notify(n)
	}
	c.op.sendNotice(ctx, c.settings.observer, Notice{Kind: kind, Info: info, Err: n.Err})
	if kind == NoticeWaiting || kind == NoticeTakeover || kind == NoticeRetry || kind == NoticeResumed {
		return
	}
	attrs := []slog.Attr{
		slog.String("operation", string(info.Operation)),
		slog.String("key", quoteShort(info.Key)),
		slog.Int64("fence", info.Fence),
	}
	if n.Err != nil {
		attrs = append(attrs, slog.String("error", n.Err.Error()))
	}
	c.op.log().LogAttrs(ctx, slog.LevelWarn, "idem: "+kind.String(), attrs...)
}

// sendNotice sends n to the observer. It recovers from a panic there, because the engine still has to store the
// outcome or release the key.
func (op *Operation) sendNotice(ctx context.Context, to Observer, n Notice) {
	if to.Notice == nil {
		return
	}
	if err := outcome.Guard(func() error { to.Notice(ctx, n); return nil }); err != nil {
		op.log().LogAttrs(ctx, slog.LevelError, "idem: the function Observer.Notice panicked", slog.String("error", err.Error()))
	}
}

// info returns what is known of the call before the store has answered.
func (c *call) info() Info {
	info := Info{Key: c.key}
	if c.op != nil {
		info.Operation, info.Guarantee = c.op.alias, c.op.guarantee
	}
	return info
}
