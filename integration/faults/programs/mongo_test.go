package programs

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/writeconcern"

	"github.com/idem-go/idem/driver"
	idemmongo "github.com/idem-go/idem/drivers/mongo"
	"github.com/idem-go/idem/integration/internal/mongotest"
	"github.com/idem-go/idem/internal/testenv"
)

// mongoDatabase is a [database] on MongoDB.
type mongoDatabase struct {
	effects *mongo.Collection
	direct  *mongo.Collection // the same, with connections that do not break
}

func openMongo(name testenv.Name) func(testing.TB) *store {
	return func(t testing.TB) *store {
		t.Helper()
		url := testenv.Backend(t, name)
		direct := mongotest.Connect(t, url)
		effects := mongotest.Create(t, direct, mongotest.Name(t, direct))
		_, err := effects.Indexes().CreateOne(t.Context(), mongo.IndexModel{Keys: bson.M{"program": 1}})
		testenv.Must(t, err)

		proxies := proxyDialer{}
		for _, host := range options.Client().ApplyURI(url).Hosts {
			proxies[host] = breakingProxy(t, host)
		}
		db := mongotest.Connect(t, url, options.Client().SetDialer(proxies))

		s := &store{db: mongoDatabase{effects: db.Collection(effects.Name()), direct: effects}}
		for i := range s.drivers {
			records := mongotest.Name(t, direct)
			mongotest.Store(t, direct, records)
			s.drivers[i], err = idemmongo.New(db, idemmongo.WithCollection(records))
			testenv.Must(t, err)
		}
		return s
	}
}

// proxyDialer maps servers to their proxies. A URL cannot name these, because members tell the
// client their addresses.
type proxyDialer map[string]string

func (p proxyDialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if proxy, ok := p[address]; ok {
		address = proxy
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

func (m mongoDatabase) transact(ctx context.Context, body func(context.Context) bool) bool {
	session, err := m.effects.Database().Client().StartSession()
	if err != nil {
		return false
	}
	defer session.EndSession(ctx)

	if err := session.StartTransaction(options.Transaction().SetWriteConcern(writeconcern.Majority())); err != nil {
		return false
	}
	return body(mongo.NewSessionContext(ctx, session)) && session.CommitTransaction(ctx) == nil
}

// inTransaction asks the client and not idem, so that an effect is lost if idem fails to hide a
// session.
func (mongoDatabase) inTransaction(ctx context.Context) bool {
	return mongo.SessionFromContext(ctx) != nil
}

func (m mongoDatabase) write(ctx context.Context, program, run string) error {
	return testenv.ErrorOf(m.effects.InsertOne(ctx, bson.M{"program": program, "run": run}))
}

func (m mongoDatabase) spoil(ctx context.Context, _ string) {
	twice := bson.M{"_id": bson.NewObjectID()}
	_, _ = m.effects.InsertMany(ctx, []bson.M{twice, twice})
}

func (m mongoDatabase) committed(ctx context.Context, program string) (runs []string, err error) {
	cursor, err := m.direct.Find(ctx, bson.M{"program": program})
	if err != nil {
		return nil, err
	}
	defer cursor.Close(ctx)

	for cursor.Next(ctx) {
		runs = append(runs, cursor.Current.Lookup("run").StringValue())
	}
	return runs, cursor.Err()
}

func newJumpingMongo(t *testing.T, name testenv.Name) jumpFunc {
	t.Helper()
	dialer := new(mongoAhead)
	db := mongotest.Connect(t, testenv.Backend(t, name), options.Client().SetDialer(dialer))
	store := mongotest.Store(t, db, mongotest.Name(t, db))

	return func(d time.Duration) driver.Driver {
		dialer.millis.Add(d.Milliseconds())
		return store
	}
}

// mongoAhead makes connections that add a time to each expression that reads the clock.
type mongoAhead struct{ millis atomic.Int64 }

func (m *mongoAhead) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return mongoConnAhead{conn, m}, nil
}

func (m *mongoAhead) rewrite(value any) any {
	later := bson.M{"$add": bson.A{value, m.millis.Load()}}

	switch v := value.(type) {
	case string:
		if v == "$$NOW" {
			return later
		}
	case bson.D:
		if len(v) == 1 && v[0].Key == "$currentDate" {
			return later
		}
		for i := range v {
			v[i].Value = m.rewrite(v[i].Value)
		}
	case bson.A:
		for i := range v {
			v[i] = m.rewrite(v[i])
		}
	}
	return value
}

type mongoConnAhead struct {
	net.Conn

	clock *mongoAhead
}

// Write rewrites the command in a message of the kind OP_MSG. The client writes each message with
// one call.
func (c mongoConnAhead) Write(message []byte) (int, error) {
	const (
		opMsg     = 2013
		opCodeAt  = 12
		commandAt = 21
	)
	if binary.LittleEndian.Uint32(message[opCodeAt:]) != opMsg {
		return c.Conn.Write(message)
	}

	var command bson.D
	end := commandAt + binary.LittleEndian.Uint32(message[commandAt:])
	if err := bson.Unmarshal(message[commandAt:end], &command); err != nil {
		return 0, fmt.Errorf("read a command: %w", err)
	}
	rewritten, err := bson.Marshal(c.clock.rewrite(command))
	if err != nil {
		return 0, fmt.Errorf("rewrite a command: %w", err)
	}

	changed := slices.Concat(message[:commandAt], rewritten, message[end:])
	binary.LittleEndian.PutUint32(changed, uint32(len(changed)))
	_, err = c.Conn.Write(changed)
	return len(message), err
}
