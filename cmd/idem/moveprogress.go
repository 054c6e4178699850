package main

import (
	"fmt"
	"io"
	"os"
	"time"

	"github.com/dustin/go-humanize"
	"golang.org/x/term"

	"github.com/idem-go/idem/idemmove"
)

// moveProgress shows a move's progress on one line of a terminal, or as an occasional line in a log.
type moveProgress struct {
	out        io.Writer
	isTerminal bool
	shownAt    time.Time

	// The rate counts from a stage's first records, because a store may take a while to find them.
	first   idemmove.Progress
	firstAt time.Time
}

func newMoveProgress(out io.Writer) *moveProgress {
	file, ok := out.(*os.File)
	return &moveProgress{out: out, isTerminal: ok && term.IsTerminal(int(file.Fd()))}
}

func (m *moveProgress) show(p idemmove.Progress, now time.Time) {
	if p.Done == 0 || m.first.Done == 0 {
		m.first, m.firstAt = p, now
	}
	interval, format := 5*time.Second, "%s\n"
	if m.isTerminal {
		interval, format = time.Second/4, clearLine+"%s"
	}
	if p.Done == 0 || now.Sub(m.shownAt) >= interval {
		m.shownAt = now
		_, _ = fmt.Fprintf(m.out, format, m.describe(p, now))
	}
}

func (m *moveProgress) describe(p idemmove.Progress, now time.Time) string {
	done := humanize.Comma(int64(p.Done))
	switch {
	case p.Done == 0:
		return p.Stage + " records..."
	case p.Done > p.Total || p.Done == m.first.Done:
		return fmt.Sprintf("%s records: %s", p.Stage, done)
	}
	left := time.Duration(float64(now.Sub(m.firstAt)) * float64(p.Total-p.Done) / float64(p.Done-m.first.Done))
	return fmt.Sprintf("%s records: %s of about %s, %v left", p.Stage, done, humanize.Comma(int64(p.Total)), max(left.Round(time.Second), time.Second))
}

const clearLine = "\r\x1b[K"

func (m *moveProgress) clear() {
	if m.isTerminal {
		_, _ = io.WriteString(m.out, clearLine)
	}
}
