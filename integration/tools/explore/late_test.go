package explore_test

import (
	"context"
	"log/slog"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemdynamodb "github.com/idem-go/idem/drivers/dynamodb"
	idemkv "github.com/idem-go/idem/drivers/kv"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/integration/internal/mongotest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/kvmem"
	"github.com/idem-go/idem/internal/testenv/servers/dynamo"
)

const day = 24 * time.Hour

var (
	keptForAMonth   = idem.WithRetention(30 * day)
	longTombstone   = idem.WithTombstone(365 * day)
	windowOf23Hours = idem.WithRerunWindow(23 * time.Hour)
	quiet           = idem.WithLogger(slog.New(slog.DiscardHandler))
)

// lateStores are the stores that idemtest's own tests don't cover.
var lateStores = []struct {
	name     string
	open     func(*testing.T) driver.Driver
	lacksTx  bool
	mayStall bool // a busy server can change an ending
}{
	{name: "kv", open: openKV, lacksTx: true},
	{name: "pgx", open: openPgxStore, mayStall: true},
	{name: "MongoDB", open: openMongo, mayStall: true},
	{name: "DynamoDB", open: openDynamoDB, mayStall: true},
}

func openKV(t *testing.T) driver.Driver {
	t.Helper()
	store, err := idemkv.New(new(kvmem.Backend), idemkv.WithClockSkew(0))
	testenv.Must(t, err)
	return store
}

func openPgxStore(t *testing.T) driver.Driver {
	t.Helper()
	store, _ := openPgx(t, postgresOnPgx.newDatabase(t))
	return store
}

func openMongo(t *testing.T) driver.Driver {
	t.Helper()
	db := mongotest.Connect(t, testenv.Backend(t, testenv.Mongo))
	return mongotest.Store(t, db, mongotest.Name(t, db))
}

func openDynamoDB(t *testing.T) driver.Driver {
	t.Helper()
	proxy := dynamo.NewProxy(t)
	client := dynamodb.New(dynamodb.Options{BaseEndpoint: &proxy.URL, Region: dynamo.Region, Credentials: aws.AnonymousCredentials{}})
	store, err := idemdynamodb.New(client, proxy.CreateTable(t), idemdynamodb.WithClockSkew(0))
	testenv.Must(t, err)
	return store
}

// lateProgram has effects that may repeat, so that Explore passes it even if its settings are
// wrong, and tries every schedule.
type lateProgram struct {
	name      string
	guarantee idem.Guarantee
	opts      options
	body      func(*idemtest.Process) func(context.Context, string) (string, error)
	resumable bool
	needsTx   bool
}

type options = []idem.OperationOption

var latePrograms = []lateProgram{
	{name: "window and tombstone", guarantee: idem.AtLeastOnce, opts: options{windowOf23Hours, longTombstone}, body: charging},
	{name: "no window", guarantee: idem.AtLeastOnce, opts: options{keptForAMonth}, body: charging},
	{name: "AtMostOnce for a day", guarantee: idem.AtMostOnce, opts: options{idem.WithRetention(day)}, body: charging},
	{name: "step that outlives the retention", guarantee: idem.AtLeastOnce, body: chargingInAStep, resumable: true},
	{name: "write", guarantee: idem.ExactlyOnce, body: writing, needsTx: true},
	{name: "write with a tombstone", guarantee: idem.ExactlyOnce, opts: options{longTombstone}, body: writing, needsTx: true},
	{
		name: "nested write that expires inside the window", guarantee: idem.AtLeastOnce,
		opts: options{keptForAMonth, idem.WithRerunWindow(2 * day)}, body: nestingAWrite, needsTx: true,
	},
}

func charging(p *idemtest.Process) func(context.Context, string) (string, error) {
	return p.Effect("charge", idemtest.KeyedFor(day), idemtest.MayRepeat()).Do
}

func chargingInAStep(p *idemtest.Process) func(context.Context, string) (string, error) {
	charge := charging(p)
	return func(ctx context.Context, key string) (string, error) {
		return idem.Step(ctx, "charge", func(ctx context.Context) (string, error) { return charge(ctx, key) })
	}
}

func writing(p *idemtest.Process) func(context.Context, string) (string, error) {
	return p.Effect("row", idemtest.Transactional(), idemtest.MayRepeat()).Do
}

func nestingAWrite(p *idemtest.Process) func(context.Context, string) (string, error) {
	ledger, err := idem.New("ledger", p.Store(), idem.ExactlyOnce, quiet)
	p.Must(err)
	write := writing(p)
	return func(ctx context.Context, key string) (string, error) {
		return idem.Execute(ctx, key, func(ctx context.Context) (string, error) { return write(ctx, key) }, idem.On(ledger))
	}
}

// endings returns how each schedule ended, in order. Each schedule has a new key, so the store
// doesn't need to be emptied.
func (l lateProgram) endings(t *testing.T, opts ...idemtest.Option) (all []idemtest.End) {
	t.Helper()
	key := testenv.UniqueName()
	noteEnding := idemtest.WithCheck(func(end idemtest.End) error {
		all = append(all, end)
		key = testenv.UniqueName()
		return nil
	})
	if !testenv.All() {
		opts = append(opts, idemtest.Without(idemtest.Cancel, idemtest.Duplicate, idemtest.LostReply, idemtest.Outage, idemtest.Pause))
	}

	idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
		op, err := idem.New("payments", p.Store(), l.guarantee, append(options{quiet}, l.opts...)...)
		p.Must(err)
		var wrapOpts []idem.WrapOption
		if l.resumable {
			wrapOpts = append(wrapOpts, idem.Resumable())
		}
		pay, err := idem.Wrap(op, "pay", idem.KeyOf(strings.ToLower), l.body(p), wrapOpts...)
		p.Must(err)
		return idemtest.Func(func(ctx context.Context) (string, error) { return pay(ctx, key) })
	}, append(opts, idemtest.WithLateRetry(3*day), noteEnding)...)
	return all
}

func TestLateRetryEndsAsOnTheDefaultStore(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it tries each late retry on each store")
	for _, s := range lateStores {
		for _, program := range latePrograms {
			if program.needsTx && s.lacksTx {
				continue
			}
			t.Run(program.name+" on "+s.name, func(t *testing.T) {
				t.Parallel()
				if s.mayStall {
					testenv.SkipUnlessAll(t, "it runs again after a stall")
				}
				program.checkEndings(t, s.open(t))
			})
		}
	}
}

// checkEndings compares the endings on a store with those on the default one.
func (l lateProgram) checkEndings(t *testing.T, store driver.Driver) {
	t.Helper()
	const maxTries = 3
	want := l.endings(t)
	for try := 1; ; try++ {
		watched := &watchedStore{Driver: store}
		got := l.endings(t, idemtest.WithStore(func(testing.TB) driver.Driver { return watched }))
		if reflect.DeepEqual(got, want) {
			return
		}
		if watched.ownFaults() == nil || try == maxTries {
			t.Fatalf("got the endings %+v, want %+v; the store's own faults: %v", got, want, watched.ownFaults())
		}
		t.Logf("inconclusive because of a stall: the schedules run again after %v", watched.ownFaults())
	}
}
