package sqlconn

import (
	"context"
	"time"
)

// Server asks a kind of database server about its sessions. Its dialect implements it.
type Server interface {
	// Sessions returns the other sessions that may be running a statement, and those that may have a mark.
	Sessions(ctx context.Context, c *Conn, table string) (all []Session, lacksStandby bool, err error)
	// Requirements says what Sessions needs to work, as advice to the administrator.
	Requirements() string
	// KillIdleSession ends the session that has the mark, if it is idle; see leftover.go. found reports whether there was one.
	KillIdleSession(ctx context.Context, c *Conn, txLockID int64) (found bool, err error)
}

// Session is a session of the server, as one look has found it.
type Session struct {
	SameUser  bool
	Idle      bool
	TxLockIDs []int64 // see leftover.go; may contain other numbers

	SafeToCancel bool // stopping it cannot show a commit that a standby lacks

	// HiddenTxID identifies a transaction that uses the table, and writes or waits for a lock, if the server does not show the
	// statement of its session. Such a session lacks the fields below.
	HiddenTxID string

	Age, TransactionAge time.Duration
	MayBeOurs           bool // the statement uses the table, or ends a transaction that may do so
	WaitsForStandby     bool

	sampledAt time.Time
}

func (s Session) isHidden() bool { return s.HiddenTxID != "" }
