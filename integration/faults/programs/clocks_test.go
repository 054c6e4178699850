package programs

import (
	"cmp"
	"context"
	"crypto/sha1"
	"database/sql"
	sqldriver "database/sql/driver"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/integration/internal/mongotest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// jumpFunc moves the clock of a store ahead. It returns the driver to use from then on.
type jumpFunc func(time.Duration) driver.Driver

// newJumpingStore opens an empty store. A server's clock cannot be set, so the statements and
// scripts that read it are rewritten. The memory store needs a bubble of package synctest.
func newJumpingStore(t *testing.T, name testenv.Name) jumpFunc {
	t.Helper()
	if name == stores.InMemory {
		memory := stores.Memory(t)
		return func(d time.Duration) driver.Driver {
			time.Sleep(d)
			return memory
		}
	}

	if open, ok := backends[name]; ok {
		return newJumpingKV(t, open(t))
	}
	if slices.Contains(mongotest.Servers, name) {
		return newJumpingMongo(t, name)
	}

	place := allstores.NewPlace(t, name)
	opened := place.Open(t)
	var seconds int64
	closePool := func() {}
	t.Cleanup(func() { closePool() })
	return func(d time.Duration) driver.Driver {
		seconds += int64(d / time.Second)
		if opened.DB == nil {
			store, err := idemredis.NewWithClient(&redisAhead{client: opened.Redis, rewrite: clockAhead(seconds)}, idemredis.WithPrefix(place.Table+":"))
			testenv.Must(t, err)
			return store
		}

		closePool()
		db := sql.OpenDB(sqlAhead{opened.DB.Driver(), place.DSN, clockAhead(seconds)})
		db.SetMaxOpenConns(8)
		db.SetMaxIdleConns(8)
		closePool = func() { _ = db.Close() }
		store, err := idemsql.New(t.Context(), db, idemsql.WithTable(place.Table))
		testenv.Must(t, err)
		return store
	}
}

func clockAhead(seconds int64) *strings.Replacer {
	var pairs []string
	for clock, format := range map[string]string{
		"clock_timestamp()":     "(%s + interval '%d seconds')",
		"statement_timestamp()": "(%s + interval '%d seconds')",
		"UTC_TIMESTAMP(6)":      "(%s + INTERVAL %d SECOND)",
		"unixepoch('subsec')":   "(%s + %d)",
		"clock[1]":              "(%s + %d)",
	} {
		pairs = append(pairs, clock, fmt.Sprintf(format, clock, seconds))
	}
	return strings.NewReplacer(pairs...)
}

// sqlAhead makes connections that rewrite their statements.
type sqlAhead struct {
	driver  sqldriver.Driver
	dsn     string
	rewrite *strings.Replacer
}

func (s sqlAhead) Driver() sqldriver.Driver { return s.driver }

func (s sqlAhead) Connect(context.Context) (sqldriver.Conn, error) {
	conn, err := s.driver.Open(s.dsn)
	return connAhead{conn, s.rewrite}, err
}

type connAhead struct {
	sqldriver.Conn

	rewrite *strings.Replacer
}

func (c connAhead) Prepare(query string) (sqldriver.Stmt, error) {
	return c.Conn.Prepare(c.rewrite.Replace(query))
}

// ExecContext sends the statements for savepoints, which MySQL cannot prepare.
func (c connAhead) ExecContext(ctx context.Context, query string, args []sqldriver.NamedValue) (sqldriver.Result, error) {
	if !strings.Contains(query, "SAVEPOINT") {
		return nil, sqldriver.ErrSkip
	}
	return c.Conn.(sqldriver.ExecerContext).ExecContext(ctx, query, args)
}

// redisAhead is a client that rewrites its scripts. It has only the methods Do and Nodes.
type redisAhead struct {
	idemredis.Client

	client  rueidis.Client
	rewrite *strings.Replacer
	names   sync.Map // from the SHA-1 of a script to that of the rewritten one
}

// Do sends the commands in one pipeline, as a real client does.
func (r *redisAhead) Do(ctx context.Context, commands ...idemredis.Command) []idemredis.Reply {
	pipeline := make([]rueidis.Completed, len(commands))
	for i, c := range commands {
		pipeline[i] = r.client.B().Arbitrary(r.rewriteCommand(c)...).Build()
	}

	replies := make([]idemredis.Reply, len(commands))
	for i, result := range r.client.DoMulti(ctx, pipeline...) {
		replies[i].Value, replies[i].Err = result.ToAny()
	}
	return replies
}

func (*redisAhead) Nodes(context.Context) (map[string]idemredis.Client, error) {
	return map[string]idemredis.Client{}, nil
}

// rewriteCommand returns a copy of c that runs the rewritten script.
func (r *redisAhead) rewriteCommand(c idemredis.Command) idemredis.Command {
	nameOf := func(script string) string { return fmt.Sprintf("%x", sha1.Sum([]byte(script))) }
	c = slices.Clone(c)
	switch c[0] {
	case "EVAL":
		rewritten := r.rewrite.Replace(c[1])
		r.names.Store(nameOf(c[1]), nameOf(rewritten))
		c[1] = rewritten
	case "EVALSHA":
		// The server may know the original script. It answers an unknown name with NOSCRIPT, and
		// the driver then sends the text.
		name, _ := r.names.Load(c[1])
		rewrittenName, _ := name.(string)
		c[1] = cmp.Or(rewrittenName, nameOf("no such script"))
	}
	return c
}
