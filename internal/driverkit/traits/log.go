package traits

import (
	"log/slog"
	"sync/atomic"
)

// Log chooses the logger for a driver. It uses the first logger that one of the driver's operations
// provides, or else the default logger. It's safe for concurrent use, and a nil *Log is valid.
type Log struct{ logger atomic.Pointer[slog.Logger] }

// Adopt starts using an operation's logger, unless l already has one. The logger may be nil.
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
