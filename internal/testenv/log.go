package testenv

import (
	"log/slog"
	"strings"
	"sync"
	"testing"
)

// Log keeps the lines of a logger. It may be used concurrently.
type Log struct {
	mu    sync.Mutex
	lines []string
}

// Logger returns a logger that writes text to l.
func (l *Log) Logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

// Write implements [io.Writer] for one line.
func (l *Log) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, string(line))
	return len(line), nil
}

// Lines returns the lines that contain all the given texts.
func (l *Log) Lines(texts ...string) (found []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range l.lines {
		all := true
		for _, text := range texts {
			all = all && strings.Contains(line, text)
		}
		if all {
			found = append(found, line)
		}
	}
	return found
}

// WantLines fails the test unless exactly n lines contain all the given texts.
func (l *Log) WantLines(tb testing.TB, n int, texts ...string) {
	tb.Helper()
	if got := len(l.Lines(texts...)); got != n {
		tb.Errorf("got %d lines with %q, want %d; the log is:\n%s", got, texts, n, strings.Join(l.Lines(), ""))
	}
}
