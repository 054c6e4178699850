package sqlconn

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/internal/wait"
)

const (
	// settle is the pause between the two looks of a question. A request that stood before the question in the queue of a
	// pooler has run for that long at the second look, or has been answered.
	settle = time.Second
	// lasting is the age that such a request has at least.
	lasting = settle * 9 / 10
	// questionTime is how long a question may take.
	questionTime = 2 * wait.Silence
	// pgxCloseTime is how long pgx keeps a connection open after it has given up a statement that the server does not end.
	pgxCloseTime = 15 * time.Second
)

// answer is what the server has said in the looks of a question.
type answer struct {
	asked, answered time.Time

	sessions     []Session
	lacksStandby bool // commits need a standby, and none is connected

	err    error // why the answer is missing or incomplete
	queued bool  // a look was given up, so it may still stand in the queue of a pooler
}

// standbyAway reports whether commits wait for a standby. pgx closes no connection without a cancel request, which ends
// such a wait.
func (a *answer) standbyAway() bool {
	return a.lacksStandby || slices.ContainsFunc(a.sessions, func(s Session) bool { return s.WaitsForStandby && s.Age >= lasting })
}

// running returns the sessions that match and are not idle.
func (a *answer) running(matches func(Session) bool) []Session {
	return slices.DeleteFunc(slices.Clone(a.sessions), func(s Session) bool { return s.Idle || !matches(s) })
}

// foundTwice reports whether both looks have found the transaction of a hidden session.
func (a *answer) foundTwice(transaction string) bool {
	return len(a.running(func(s Session) bool { return s.Hidden == transaction })) > 1
}

// ask looks twice at what the server is running. After each look, it calls looked with the answer so far.
func (p *Pool) ask(ctx context.Context, looked func(*answer)) (a *answer) {
	ctx, cancel := context.WithTimeout(wait.WithSilence(ctx, wait.Silence), questionTime)
	defer cancel()

	a = &answer{asked: time.Now()}
	defer func() {
		if cause := recover(); cause != nil { // no caller could recover it
			a.err = fmt.Errorf("the client has panicked: %v", cause)
		}
	}()

	c, release, err := p.connectToAsk(ctx)
	if err != nil {
		a.err = err
		return a
	}
	defer release()

	for look := range 2 {
		time.Sleep(time.Duration(look) * settle)
		sessions, lacksStandby, err := p.config.Server.Sessions(ctx, c, p.config.Table)
		if err != nil {
			a.err = err
			a.queued = c.abandoned != nil && c.pool.watchdog == nil
			return a
		}
		for _, s := range sessions {
			s.seen = time.Now()
			a.sessions = append(a.sessions, s)
		}
		a.lacksStandby = a.lacksStandby || lacksStandby
		looked(a)
	}
	return a
}

var errNoConnection = errors.New("all connections of the pool are in use")

// connectToAsk returns a connection for a question. It prefers a new one that is opened as those of the pool are, because
// that waits in the same queue of a pooler, and has not died with them. The server may have no connection left, so the
// pools of the store come next, unless they are full.
func (p *Pool) connectToAsk(ctx context.Context) (c *Conn, release func(), err error) {
	err = errNoConnection
	if connector := p.connector(); connector != nil {
		db := sql.OpenDB(struct{ sqldriver.Connector }{connector}) // so that db does not close the connector
		outside := newPool(Config{DB: sqlx.NewDb(db, ""), Server: p.config.Server, Pgx: p.config.Pgx, Log: p.config.Log})
		if c, err = outside.Borrow(ctx); err == nil {
			return c, func() {
				c.Release()
				_ = db.Close()
			}, nil
		}
		_ = db.Close()
	}

	for _, inside := range []*Pool{p.other, p} {
		if inside == nil || inside.Exhausted() || ctx.Err() != nil {
			continue
		}
		if c, err = inside.Borrow(ctx); err == nil {
			return c, c.Release, nil
		}
	}
	return nil, nil, err
}

// connector returns what opens connections outside the pool, or nil.
func (p *Pool) connector() sqldriver.Connector {
	switch c := &p.config; {
	case c.Dialer != nil:
		return c.Dialer.Connector
	case c.Native != nil && c.Native.Connector != nil:
		return c.Native.Connector()
	case p.behind != nil:
		return p.behind.connector
	}
	return connectorIn(p.config.DB.DB)
}

// connectorIn returns the field connector of a *sql.DB, which has no method for it. It returns nil if the field is missing
// or has another type. A test fails then.
func connectorIn[DB any](db *DB) sqldriver.Connector {
	field := reflect.ValueOf(db).Elem().FieldByName("connector")
	if !field.IsValid() || field.Type() != reflect.TypeFor[sqldriver.Connector]() {
		return nil
	}
	return *(*sqldriver.Connector)(field.Addr().UnsafePointer())
}
