package sqlconn

import (
	"context"
	"time"

	"github.com/idem-go/idem/internal/driverkit/sockets"
	"github.com/idem-go/idem/internal/driverkit/sqldial"
)

// watchSockets alerts the watchdog whenever one of d's sockets waits too long for a reply, even to
// one of the user's statements.
func (w *watchdog) watchSockets(d *sqldial.Dialer) {
	d.Sockets.Watch(d.AskAfter, func(silent *sockets.Wait) {
		w.addStalled(context.Background(), &stalledSocket{Wait: silent, dialer: d})
	})
}

// stalledSocket is a [stalledWait] that was noticed on the socket itself. Its statement is unknown,
// so it can't be matched to a session by text or age.
type stalledSocket struct {
	*sockets.Wait

	dialer *sqldial.Dialer
}

func (s *stalledSocket) isDone() bool { return s.Over() }

func (s *stalledSocket) isConnDead(report *sessionReport) bool {
	switch {
	case report.startedAt.Before(s.Since()):
		return false
	case report.err != nil:
		// Without a session check, all we can go by is how long the server has been silent. Even an
		// error from it counts as traffic.
		return min(time.Since(s.Since()), s.dialer.Sockets.SilentFor()) >= s.dialer.Timeout
	}
	return len(report.activeSessions(func(running Session) bool { return running.SameUser })) == 0
}

func (s *stalledSocket) closeConn() { s.End() }

func (s *stalledSocket) scheduleRecheck() { s.ReportAgain(min(s.dialer.AskAfter, sessionCheckTimeout)) }
