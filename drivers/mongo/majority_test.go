package idemmongo_test

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/event"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/idem-go/idem/driver"
	idemmongo "github.com/idem-go/idem/drivers/mongo"
	"github.com/idem-go/idem/internal/testenv"
)

// majorityLag outlasts a write's first limit, even after IgnoreSlowness.
const majorityLag = 2 * time.Hour

// laggingMembers makes one server look like a primary whose majority takes longer than any limit below majorityLag.
type laggingMembers struct {
	beforeWrite func() // may be nil
	elects      bool   // each late reply comes from an earlier term
	routes      bool   // as behind a mongos, a late reply has no position in the oplog
	givesUp     bool   // as a mongos may, it reports only that the whole command timed out

	timesOut atomic.Bool  // the next reply reports that the majority was late
	waits    atomic.Int32 // how many commands waited for the majority until it came
	timeouts atomic.Int32
}

func (l *laggingMembers) open(t *testing.T, a *app) *idemmongo.Store {
	t.Helper()
	opts := a.clientOptions().SetDialer(l).SetServerMonitoringMode(options.ServerMonitoringModePoll)
	store, err := idemmongo.New(connect(t, opts.SetMonitor(&event.CommandMonitor{Started: l.observe})).Database(a.db.Name()))
	testenv.Must(t, err)
	store.IgnoreSlowness() // only the simulated majority may be late
	return store
}

func (l *laggingMembers) observe(_ context.Context, e *event.CommandStartedEvent) {
	level, _ := e.Command.Lookup("readConcern", "level").StringValueOK()
	if writes, _ := isRecordWrite(e); !writes && level != "linearizable" {
		return
	}
	if l.beforeWrite != nil {
		l.beforeWrite()
	}
	if limit, ok := e.Command.Lookup("maxTimeMS").AsInt64OK(); ok && limit < majorityLag.Milliseconds() {
		l.timeouts.Add(1)
		l.timesOut.Store(true)
	} else {
		l.waits.Add(1)
	}
}

func (l *laggingMembers) DialContext(ctx context.Context, network, host string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, host)
	if err != nil {
		return nil, err
	}
	return &laggingConn{Conn: conn, members: l}, nil
}

type laggingConn struct {
	net.Conn

	members *laggingMembers
	unread  []byte
}

func (c *laggingConn) Read(p []byte) (n int, err error) {
	if len(c.unread) == 0 {
		if c.unread, err = c.readReply(); err != nil {
			return 0, err
		}
	}
	n = copy(p, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

func (c *laggingConn) readReply() ([]byte, error) {
	header := make([]byte, 21) // up to an OP_MSG's document
	if _, err := io.ReadFull(c.Conn, header); err != nil {
		return nil, err
	}
	body := make([]byte, int(binary.LittleEndian.Uint32(header))-len(header))
	if _, err := io.ReadFull(c.Conn, body); err != nil {
		return nil, err
	}

	var reply bson.D
	isHello := bson.Unmarshal(body, &reply) != nil || !bson.Raw(body).Lookup("maxWireVersion").IsZero()
	if isHello || !c.members.timesOut.Swap(false) {
		return slices.Concat(header, body), nil
	}
	if c.members.elects {
		term := bson.Raw(body).Lookup("opTime", "t").Value
		binary.LittleEndian.PutUint64(term, binary.LittleEndian.Uint64(term)-1)
		_ = bson.Unmarshal(body, &reply)
	}
	if c.members.routes {
		reply = slices.DeleteFunc(reply, func(e bson.E) bool { return e.Key == "opTime" })
	}
	reply = append(reply, bson.E{Key: "writeConcernError", Value: bson.M{"code": 50, "errmsg": "late"}})
	if c.members.givesUp {
		reply = bson.D{{Key: "ok", Value: 0}, {Key: "code", Value: 50}, {Key: "errmsg", Value: "late"}}
	}
	body, err := bson.Marshal(reply)
	binary.LittleEndian.PutUint32(header, uint32(len(header)+len(body)))
	return slices.Concat(header, body), err
}

// Each further wait would use up a lease that the server is fast enough to keep.
func TestRequestWaitsOnlyOnceForALateMajority(t *testing.T) {
	t.Parallel()
	a := newApp(t, at(t, testenv.Mongo))
	members := new(laggingMembers)
	store := members.open(t, a)
	store.SetLongWait(0)

	check := func(request string, done bool, err error) {
		t.Helper()
		if timeouts, waits := members.timeouts.Swap(0), members.waits.Swap(0); err != nil || !done || timeouts != 1 || waits != 1 {
			t.Errorf("%s returned %v, %v after %d timeouts and %d waits; want it to take effect after one of each", request, done, err, timeouts, waits)
		}
	}
	p := claimOf("key")
	claim, err := store.Claim(t.Context(), p)
	check("Claim", claim.Decision == driver.DecisionClaimed && !claim.Own, err)
	renewal, err := store.Renew(t.Context(), driver.RenewParams{Key: p.Key, Token: p.Token, Lease: 2 * time.Hour})
	check("Renew", renewal.LeaseLeft > time.Hour, err)
	completion, err := store.Complete(t.Context(), completionOf(p))
	check("Complete", !completion.CompletedAt.Before(claim.ClaimedAt), err)
	retain := driver.ResolveParams{Key: p.Key, Fence: claim.Fence, Action: driver.ResolveRetain, Retention: 2 * time.Hour, Format: 1}
	resolution, err := store.Resolve(t.Context(), retain)
	check("Resolve", resolution.Applied, err)
}

func TestResolutionThatLosesARaceSaysSoAlthoughTheMajorityIsLate(t *testing.T) {
	t.Parallel()
	a, p := newApp(t, at(t, testenv.Mongo)), claimOf("key")
	claim, err := a.store.Claim(t.Context(), p)
	testenv.Must(t, err)
	testenv.Must(t, testenv.ErrorOf(a.store.Complete(t.Context(), completionOf(p))))

	forget := driver.ResolveParams{Key: p.Key, Fence: claim.Fence, Action: driver.ResolveForget, Format: 1}
	rival := sync.OnceFunc(func() { testenv.Must(t, testenv.ErrorOf(a.store.Resolve(t.Context(), forget))) })
	members := &laggingMembers{beforeWrite: rival}
	if res, err := members.open(t, a).Resolve(t.Context(), forget); err != nil || res.Applied {
		t.Errorf("got %+v, %v; want no error, and no change", res, err)
	}
}

// duringWait returns members that call f after the primary made the first write, but before a majority has it.
func duringWait(f func()) *laggingMembers {
	members, once := new(laggingMembers), sync.OnceFunc(f)
	members.beforeWrite = func() {
		if members.timeouts.Load() > 0 {
			once()
		}
	}
	return members
}

func TestClaimThatIsTakenOverBeforeItsMajorityComesIsMadeOnce(t *testing.T) {
	t.Parallel()
	lasting := func() driver.ClaimParams {
		p := claimOf("key")
		p.Retention = 24 * time.Hour
		return p
	}
	for _, routes := range []bool{false, true} {
		for earlierClaims := range 2 { // an insert, and an update
			a := newApp(t, at(t, testenv.Mongo))
			if earlierClaims > 0 {
				a.store.SetAhead(func() time.Duration { return -2 * time.Hour })
				testenv.Must(t, testenv.ErrorOf(a.store.Claim(t.Context(), lasting())))
			}
			members := duringWait(func() {
				a.store.SetAhead(func() time.Duration { return 2 * time.Hour })
				testenv.Must(t, testenv.ErrorOf(a.store.Claim(t.Context(), lasting())))
			})
			members.routes = routes

			res, err := members.open(t, a).Claim(t.Context(), lasting())
			if err != nil || res.Decision != driver.DecisionClaimed || res.Attempt != earlierClaims+1 {
				t.Errorf("with routes = %v, got %+v, %v; want attempt %d to be granted", routes, res, err, earlierClaims+1)
			}
		}
	}
}

func TestOutcomeThatIsForgottenBeforeItsMajorityComesWasStillStored(t *testing.T) {
	t.Parallel()
	for _, routes := range []bool{false, true} {
		a, p := newApp(t, at(t, testenv.Mongo)), claimOf("key")
		claim, err := a.store.Claim(t.Context(), p)
		testenv.Must(t, err)
		forget := driver.ResolveParams{Key: p.Key, Fence: claim.Fence, Action: driver.ResolveForget, Format: 1}
		members := duringWait(func() { testenv.Must(t, testenv.ErrorOf(a.store.Resolve(t.Context(), forget))) })
		members.routes = routes

		if res, err := members.open(t, a).Complete(t.Context(), completionOf(p)); err != nil || res.Already {
			t.Errorf("with routes = %v, got %+v, %v; want the outcome to be stored by this request", routes, res, err)
		}
	}
}

func TestOutcomeThatARouterGaveUpOnIsNotADuplicate(t *testing.T) {
	t.Parallel()
	a, p := newApp(t, at(t, testenv.Mongo)), claimOf("key")
	testenv.Must(t, testenv.ErrorOf(a.store.Claim(t.Context(), p)))

	if res, err := (&laggingMembers{givesUp: true}).open(t, a).Complete(t.Context(), completionOf(p)); err != nil || res.Already {
		t.Errorf("got %+v, %v; want the outcome to be stored by this request", res, err)
	}
}

func TestReleaseThatARouterGaveUpOnIsLostOnlyIfItsLeaseExpired(t *testing.T) {
	t.Parallel()
	for rivalsDelay, want := range map[time.Duration]error{0: nil, 2 * time.Hour: driver.ErrLost} {
		a, p := newApp(t, at(t, testenv.Mongo)), claimOf("key")
		testenv.Must(t, testenv.ErrorOf(a.store.Claim(t.Context(), p)))
		var passed atomic.Int64
		ahead := func() time.Duration { return time.Duration(passed.Load()) }
		a.store.SetAhead(ahead)
		members := duringWait(func() {
			passed.Store(int64(rivalsDelay))
			testenv.Must(t, testenv.ErrorOf(a.store.Claim(t.Context(), claimOf("key"))))
		})
		members.givesUp = true
		store := members.open(t, a)
		store.SetAhead(ahead)

		if _, err := store.Release(t.Context(), driver.ReleaseParams{Key: p.Key, Token: p.Token}); !errors.Is(err, want) {
			t.Errorf("with a rival after %v, got %v, want %v", rivalsDelay, err, want)
		}
	}
}

func TestDiscardWithALateMajorityIsConfirmedUnlessThePrimaryChanged(t *testing.T) {
	t.Parallel()
	for _, elects := range []bool{false, true} {
		a, p := newApp(t, at(t, testenv.Mongo)), claimOf("key")
		a.finish(p, nil)
		testenv.Must(t, testenv.ErrorOf(a.store.Records().UpdateOne(t.Context(), bson.M{}, bson.M{"$unset": bson.M{"end": 1}})))

		store := (&laggingMembers{elects: elects}).open(t, a)
		res, err := store.Resolve(t.Context(), driver.ResolveParams{Key: p.Key, Action: driver.ResolveDiscard, Format: 1})
		if res.Applied == elects || (err != nil) != elects {
			t.Errorf("with elects = %v, got %+v, %v", elects, res, err)
		}
	}
}
