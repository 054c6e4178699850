package sqlpool

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/idem-go/idem/internal/wait"
	"github.com/idem-go/idem/stores"
	"github.com/idem-go/idem/stores/internal/sockets"
)

// Host is one of the servers that a URL names.
type Host struct {
	Name    string
	Connect func(context.Context, sockets.DialFunc) (driver.Conn, error)
}

// Servers is a [driver.Connector] that owns its sockets, and chooses among hosts.
type Servers struct {
	Client driver.Driver
	Hosts  []Host

	// Handshake is how long a host may be silent while a connection is opened.
	Handshake time.Duration
	// Suitable is a query that returns 1 if a host is the one to use, and 0 if not. Empty: every host is.
	Suitable string
	// Insist makes Connect fail if no host is suitable. Otherwise it takes one that answers.
	Insist bool

	// Running is a query for the statements that the server is running.
	Running string
	// Seconds picks from a row of Running how long its statement has run. ok is false if the row is not that of another
	// statement of the user. If seconds is no number, the server cannot tell.
	Seconds func(row []string) (seconds string, ok bool)
	// Ask is how long a request waits before the server is asked whether it is running.
	Ask time.Duration
	// AnyAge is that of [sockets.Watch].
	AnyAge bool

	sockets sockets.Set
	latest  atomic.Int64 // the index of the host that was suitable last
}

// HandshakeWait returns the default of [Servers.Handshake]. It is shorter if there is another host to try.
func HandshakeWait(hosts int, o stores.Options) time.Duration {
	if hosts > 1 {
		return min(GreetWait/2, o.Timeout)
	}
	return min(GreetWait, o.Timeout)
}

// Open opens a store on the servers. It fills in source.NewPool.
func (s *Servers) Open(ctx context.Context, source Source, o stores.Options) (stores.Store, error) {
	watching, stopWatching := context.WithCancel(context.WithoutCancel(ctx))
	go sockets.Watch{Ask: min(s.Ask, o.Timeout), Limit: o.Timeout, Running: s.running, AnyAge: s.AnyAge}.Run(watching, &s.sockets)

	source.NewPool = func() (*sql.DB, error) { return sql.OpenDB(s), nil }
	source.Close = func(closePools func() error) error {
		stopWatching()
		return s.sockets.Close(closePools)
	}

	// A migration may take long, so first find out whether a server answers at all.
	if err := source.Greet(ctx, GreetWait+time.Duration(len(s.Hosts))*s.Handshake); err != nil {
		return stores.Store{}, errors.Join(err, source.Close(func() error { return nil }))
	}
	return source.Open(ctx, o)
}

// Driver implements [driver.Connector].
func (s *Servers) Driver() driver.Driver { return s.Client }

// Connect implements [driver.Connector].
func (s *Servers) Connect(ctx context.Context) (driver.Conn, error) {
	return s.connect(ctx, s.Handshake, func(driver.Conn) error { return nil })
}

var errUnsuitable = errors.New("the server does not have the role that target_session_attrs asks for")

// connect returns a connection to a suitable host. It begins with the one that was suitable last, so that a silent host
// delays only the first connection after a failover. use is called as a part of the handshake.
func (s *Servers) connect(ctx context.Context, limit time.Duration, use func(driver.Conn) error) (driver.Conn, error) {
	var failures []error
	var fallback *Host

	first := int(s.latest.Load())
	for i := range s.Hosts {
		index := (first + i) % len(s.Hosts)
		host := &s.Hosts[index]
		conn, err := s.connectTo(ctx, host, limit, s.Suitable, use)
		if err == nil {
			s.latest.Store(int64(index))
			return conn, nil
		}
		if len(s.Hosts) == 1 {
			return nil, err
		}

		failures = append(failures, fmt.Errorf("%s: %w", host.Name, err))
		if errors.Is(err, errUnsuitable) && !s.Insist && fallback == nil {
			fallback = host
		}
		if ctx.Err() != nil {
			s.latest.CompareAndSwap(int64(first), int64((index+1)%len(s.Hosts))) // or callers with short deadlines would all try this host
			return nil, errors.Join(failures...)
		}
	}

	if fallback != nil {
		return s.connectTo(ctx, fallback, limit, "", use)
	}
	return nil, errors.Join(failures...)
}

func (s *Servers) connectTo(
	ctx context.Context, host *Host, limit time.Duration, suitable string, use func(driver.Conn) error,
) (conn driver.Conn, err error) {
	err = s.sockets.Handshake(limit, func(dial sockets.DialFunc) error {
		if conn, err = host.Connect(ctx, dial); err != nil {
			return err
		}
		if err = checkRole(ctx, conn, suitable); err == nil {
			err = use(conn)
		}
		if err != nil {
			_ = conn.Close()
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return conn, nil
}

func checkRole(ctx context.Context, conn driver.Conn, suitable string) error {
	if suitable == "" {
		return nil
	}
	answer, err := query(ctx, conn, suitable)
	if err == nil && (len(answer) != 1 || answer[0][0] != "1") {
		return errUnsuitable
	}
	return err
}

// running implements [sockets.Watch.Running]. Its connection is not one of a pool, because the pools may be full.
// A short Timeout does not shorten its handshake, or a busy server would count as silent.
func (s *Servers) running(ctx context.Context) (found sockets.Statements, err error) {
	var rows [][]string
	var asked time.Time
	conn, err := s.connect(ctx, max(s.Handshake, GreetWait), func(conn driver.Conn) error {
		if _, err := query(ctx, conn, "SELECT 1"); err != nil {
			return err
		}
		wait.Sleep(ctx, sockets.Settle)
		asked = time.Now()
		rows, err = query(ctx, conn, s.Running)
		return err
	})
	if err != nil {
		return found, err
	}
	_ = conn.Close()

	found.Delay = time.Since(asked)
	for _, row := range rows {
		text, ok := s.Seconds(row)
		if !ok {
			continue
		}
		seconds, err := strconv.ParseFloat(text, 64)
		if err != nil {
			return found, fmt.Errorf("the server cannot tell what it is running: %w", err)
		}
		found.Ages = append(found.Ages, time.Duration(seconds*float64(time.Second)))
	}
	return found, nil
}

// query returns the rows of a query as text. A NULL is empty.
func query(ctx context.Context, conn driver.Conn, text string) (all [][]string, err error) {
	queryer, ok := conn.(driver.QueryerContext)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	rows, err := queryer.QueryContext(context.WithoutCancel(ctx), text, nil) // the limit of the handshake applies
	if err != nil {
		return nil, err
	}
	defer rows.Close()

	values := make([]driver.Value, len(rows.Columns()))
	for {
		if err := rows.Next(values); errors.Is(err, io.EOF) {
			return all, nil
		} else if err != nil {
			return nil, err
		}

		row := make([]string, len(values))
		for i, value := range values {
			var cell sql.NullString
			if err := cell.Scan(value); err != nil {
				return nil, err
			}
			row[i] = cell.String
		}
		all = append(all, row)
	}
}
