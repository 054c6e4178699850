package sqlconn

import (
	"context"
	"time"
)

// Server lists and kills the sessions of a database server. Each dialect with a server implements it.
type Server interface {
	// Sessions returns the other sessions that may be running a statement, or may hold a lock ID.
	Sessions(ctx context.Context, c *Conn, table string) (all []Session, lacksStandby bool, err error)
	// Requirements says which privileges and settings Sessions needs, as advice to the administrator.
	Requirements() string
	// KillIdleSession kills the session that holds txLockID, if it is idle; see orphan.go. found reports whether any session held it.
	KillIdleSession(ctx context.Context, c *Conn, txLockID int64) (found bool, err error)
}

// Session is a session of the server, as seen in one sample.
type Session struct {
	SameUser  bool
	Idle      bool
	TxLockIDs []int64 // the numbers that the session has locked, which may include the user's; see orphan.go

	SafeToCancel bool // cancelling the statement cannot expose a commit that a standby lacks

	// HiddenTxID is set if the server hides the session's statement, and its transaction uses the table and writes or waits for a
	// lock. It identifies that transaction. A hidden session lacks the fields below.
	HiddenTxID string

	Age, TransactionAge time.Duration
	MayBeOurs           bool // the statement uses the table, or ends a transaction that may do so
	WaitsForStandby     bool

	sampledAt time.Time
}

func (s Session) isHidden() bool { return s.HiddenTxID != "" }
