package sqlconn

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/driverkit/sqldial"
	"github.com/idem-go/idem/internal/testenv"
)

type noServer struct{ sqldriver.Connector }

func (noServer) Connect(context.Context) (sqldriver.Conn, error) { return nil, errors.ErrUnsupported }

// If this test fails, Go has changed sql.DB, and stores on such pools ask only through them.
func TestConnectorOfAPoolIsFound(t *testing.T) {
	t.Parallel()
	connector := new(noServer)
	db := sql.OpenDB(connector)
	defer db.Close()
	if got := unexportedConnectorField(db); got != connector {
		t.Errorf("got %v, want the connector of the pool", got)
	}
}

func TestChangedPoolHasNoConnector(t *testing.T) {
	t.Parallel()
	if got := unexportedConnectorField(&struct{ opener sqldriver.Connector }{noServer{}}); got != nil {
		t.Errorf("without the field: got %v, want nil", got)
	}
	if got := unexportedConnectorField(&struct{ connector noServer }{noServer{noServer{}}}); got != nil {
		t.Errorf("with another type: got %v, want nil", got)
	}
}

func TestOnlyAnErrorFromTheServerProvesThatItIsReachable(t *testing.T) {
	t.Parallel()
	tooMany := &mysql.MySQLError{Number: 1040, Message: "Too many connections"}
	for err, want := range map[error]bool{
		errTooManyConnections:                  true,
		tooMany:                                true,
		fmt.Errorf("dial: %w", tooMany):        true,
		fmt.Errorf("dial: %w", errUnreachable): false,
		mysql.ErrInvalidConn:                   false,
		nil:                                    false,
	} {
		if got := isServerError(err); got != want {
			t.Errorf("%v: got %t, want %t", err, got, want)
		}
	}
}

func TestStoreThatWasOpenedByURLChecksThroughItsDialer(t *testing.T) {
	t.Parallel()
	config := remoteConfig(t)
	config.Dialer = &sqldial.Dialer{Connector: new(noServer)}
	if got := newPool(config).unpooledConnector(); got != config.Dialer.Connector {
		t.Errorf("got a %T, want the dialer's connector", got)
	}
}

// slowSampler is a server that takes a while over each sample. It doesn't list any sessions.
type slowSampler struct {
	Server

	delays []time.Duration
}

func (s *slowSampler) Sessions(ctx context.Context, c *Conn, _ string) (all []Session, lacksStandby bool, err error) {
	request := new(slowRequest)
	if len(s.delays) > 0 {
		request.delay = s.delays[0]
		s.delays = s.delays[1:]
	}
	return nil, false, c.DoAutocommit(ctx, request.send)
}

func TestCheckOpensAnExtraConnectionOnlyIfThePoolIsTooSlow(t *testing.T) {
	t.Parallel()
	const slow = 2 * firstSampleTimeout
	for name, c := range map[string]struct {
		delays   []time.Duration
		extra    int64
		progress []int // the number of samples in each report
	}{
		"prompt samples":       {nil, 0, []int{1, 2}},
		"a slow second sample": {[]time.Duration{0, slow}, 0, []int{1, 2}},
		"a slow first sample":  {[]time.Duration{slow}, 1, []int{0, 1, 2}},
	} {
		onFakeServer(t, name, func(t *testing.T, s *fakeServer) {
			t.Helper()
			config := s.config(1)
			config.Server = &slowSampler{delays: c.delays}
			pool := NewPool(config)
			pool.watchdog.stalled = map[stalledWait]struct{}{} // it counts as running, so it starts no other check

			var progress []int
			report := pool.checkSessions(t.Context(), true, func(r *sessionReport) { progress = append(progress, r.samples) })
			if extra := s.dials.Load() - 1; report.err != nil || extra != c.extra || !slices.Equal(progress, c.progress) {
				t.Errorf("got %v, %d extra connections, and the progress %v; want no error, %d, and %v", report.err, extra, progress, c.extra, c.progress)
			}
		})
	}
}

// The watchdog's context comes from whichever request stalled first.
func TestCheckDoesNotInheritARequestsShortReplyTimeout(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		config := s.config(2)
		config.Server = &slowSampler{delays: []time.Duration{firstSampleTimeout / 2}}
		pool := NewPool(config)

		report := pool.checkSessions(wait.WithReplyTimeout(t.Context(), time.Millisecond), true, func(*sessionReport) {})
		if dials := s.dials.Load(); report.err != nil || dials != 1 {
			t.Errorf("got %v and %d dials, want no error, and no second check with its own dial", report.err, dials)
		}
	})
}

// After such a report, checks with pgx may not dial for a while.
func TestOnlyASampleOnAnExtraConnectionIsReportedAsAbandoned(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		state serverState
		want  bool
	}{
		"a reply":                       {serverState{}, false},
		"no reply on the extra one":     {serverState{deadBelow: 100}, true},
		"no reply on the second pool's": {serverState{deadBelow: 100, dialErr: errTooManyConnections}, false},
	} {
		onFakeServer(t, name, func(t *testing.T, s *fakeServer) {
			t.Helper()
			pool := s.newPool(1)
			defer s.borrow(pool).Release()
			s.addIdle(pool.AddSecondPool(s.openDB(1)), 1)
			s.set(c.state)

			if got := pool.checkSessions(t.Context(), true, func(*sessionReport) {}).sampleAbandoned; got != c.want {
				t.Errorf("got %t, want %t", got, c.want)
			}

			// Have the watchdog close the dead connection before the pools are closed.
			s.set(serverState{})
			settle()
		})
	}
}

func TestWatchdogsWorkCancelsTheContextsThatItDerives(t *testing.T) {
	t.Parallel()
	check := func(ctx context.Context, p *Pool) { p.checkSessions(ctx, true, func(*sessionReport) {}) }
	for name, c := range map[string]struct {
		size int
		work func(context.Context, *Pool)
	}{
		"a check on the pool":      {2, check},
		"a check outside the pool": {1, check},
		"a dial":                   {1, func(ctx context.Context, p *Pool) { p.awaitExtraConn(ctx, noServer{}) }},
		"closing idle connections": {2, func(ctx context.Context, p *Pool) { p.DiscardIdle(ctx) }},
	} {
		onFakeServer(t, name, func(t *testing.T, s *fakeServer) {
			t.Helper()
			pool := s.newPool(c.size)
			defer s.borrow(pool).Release()

			parent := testenv.CountChildren(t.Context())
			c.work(parent, pool)
			if left := parent.Children(); left != 0 {
				t.Errorf("%d contexts were not canceled", left)
			}
		})
	}
}
