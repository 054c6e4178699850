package sqlconn

import (
	"context"
	sqldriver "database/sql/driver"
	"time"

	"github.com/idem-go/idem/internal/sockets"
)

// Dialer opens the connections of a store that was opened by its URL.
type Dialer struct {
	sockets.Watched

	Connector sqldriver.Connector // opens connections that no pool counts
}

// watchSockets reports each socket of d that waits too long for a reply to the watchdog, even if the user sent the statement.
func (w *watchdog) watchSockets(d *Dialer) {
	d.Sockets.Watch(d.AskAfter, func(silent *sockets.Wait) {
		w.addStalled(context.Background(), &stalledSocket{Wait: silent, dialer: d})
	})
}

// stalledSocket is the [stalledWait] of a socket. Its statement is unknown, so it cannot be matched to a session by text or age.
type stalledSocket struct {
	*sockets.Wait

	dialer *Dialer
}

func (s *stalledSocket) isDone() bool { return s.Over() }

func (s *stalledSocket) isConnDead(report *sessionReport) bool {
	switch {
	case report.startedAt.Before(s.Since()):
		return false
	case report.err != nil:
		// The session check has failed, so only the time without traffic decides. SilentFor counts an error from the server as traffic.
		return min(time.Since(s.Since()), s.dialer.Sockets.SilentFor()) >= s.dialer.Timeout
	}
	return len(report.activeSessions(func(running Session) bool { return running.SameUser })) == 0
}

func (s *stalledSocket) closeConn() { s.End() }

func (s *stalledSocket) scheduleRecheck() { s.ReportAgain(min(s.dialer.AskAfter, sessionCheckTimeout)) }
