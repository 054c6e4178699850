package traits

import (
	"log/slog"
	"sync/atomic"
)

// Log is where a driver writes its log lines: to the logger of the first of its operations that has one, and otherwise to the
// default logger. It may be used concurrently, and may be nil.
type Log struct{ logger atomic.Pointer[slog.Logger] }

// Adopt offers the logger of an operation, which may be nil.
func (l *Log) Adopt(logger *slog.Logger) {
	if l != nil {
		l.logger.CompareAndSwap(nil, logger)
	}
}

// Logger returns the logger for the next line.
func (l *Log) Logger() *slog.Logger {
	if l == nil || l.logger.Load() == nil {
		return slog.Default()
	}
	return l.logger.Load()
}
