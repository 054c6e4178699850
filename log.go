package idem

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"

	"github.com/idem-go/idem/internal/base/callstack"
	"github.com/idem-go/idem/internal/base/ratelog"
)

// logCallWarning leaves out the call's scopes, because a scope may be a principal. Operators use
// the fence instead to tell records with the same key apart.
func (op *Operation) logCallWarning(ctx context.Context, message string, about Info, cause error, more ...slog.Attr) {
	attrs := []slog.Attr{
		slog.String("operation", string(op.alias)),
		slog.String("key", keyForLog(about.Key)),
		slog.Int64("fence", about.Fence),
	}
	if cause != nil {
		attrs = append(attrs, slog.String("error", fmt.Sprint(cause))) // fmt recovers if the method Error panics
	}
	op.log().LogAttrs(ctx, slog.LevelWarn, "idem: "+message, append(attrs, more...)...)
}

// maxKeyBytesInLog fits the longest key that the HTTP and RPC transports accept from a client, so
// that operators can search for it in full.
const maxKeyBytesInLog = 255

// keyForLog shortens a very long key. It doesn't quote the key, because the log handler escapes it.
func keyForLog(key string) string {
	if len(key) <= maxKeyBytesInLog {
		return key
	}
	return strings.ToValidUTF8(key[:maxKeyBytesInLog], "") + "…"
}

// logLimits holds an operation's rate limits for lines that can be logged repeatedly. Each kind of
// line has its own limit, so that a flood of one kind doesn't hide another. It's safe for
// concurrent use.
type logLimits struct {
	// reconcilerFailures limits "reconciler failed" lines separately, so that they can't crowd out
	// "outcome unknown" lines, which are the only trace of why each outcome became unknown.
	reconcilerFailures ratelog.Limit
	panics             ratelog.Limit

	mu     sync.Mutex
	byKind map[NoticeKind]*ratelog.Limit
}

func (l *logLimits) forNotices(kind NoticeKind) *ratelog.Limit {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byKind[kind] == nil {
		l.byKind[kind] = new(ratelog.Limit)
	}
	return l.byKind[kind]
}

// allowLogLine applies the rate limit for a kind of notice. When it refuses, a later line reports
// how many were left out.
func (op *Operation) allowLogLine(kind NoticeKind, subject string) bool {
	return op.logLimits.forNotices(kind).Allow(subject, func(omitted int) { op.logOmittedLines(kind.String(), omitted) })
}

func (op *Operation) logOmittedLines(message string, omitted int) {
	op.log().Warn("idem: "+message+": too many to log individually", slog.String("operation", string(op.alias)), slog.Int("omitted", omitted))
}

// runLoggingPanic calls f, and logs the stack if it panics. Use it in idem's own goroutines, which
// recover the panic and would otherwise lose its location. name identifies the user's function.
func (op *Operation) runLoggingPanic(ctx context.Context, name string, f func()) {
	const message = "function panicked"
	returned := false

	// Don't recover and panic again, which would swallow panic(nil) under GODEBUG=panicnil=1.
	defer func() {
		if returned {
			return
		}
		stack := callstack.WithoutArguments()
		if strings.HasPrefix(stack, "runtime.Goexit") {
			return
		}
		if op.logLimits.panics.Allow(name, func(omitted int) { op.logOmittedLines(message, omitted) }) {
			op.log().WarnContext(ctx, "idem: "+message, "operation", string(op.alias), "handler", name, "stack", stack)
		}
	}()
	f()
	returned = true
}
