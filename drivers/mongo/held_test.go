package idemmongo_test

import (
	"bytes"
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/event"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	idemmongo "github.com/idem-go/idem/drivers/mongo"
	"github.com/idem-go/idem/internal/testenv"
)

// isRecordWrite reports whether a command writes to the records, and if so, whether it's in a transaction.
func isRecordWrite(e *event.CommandStartedEvent) (writes, inTransaction bool) {
	switch e.CommandName {
	case "insert", "update", "delete", "findAndModify":
		return e.Command.Lookup(e.CommandName).StringValue() == idemmongo.DefaultCollection, !e.Command.Lookup("autocommit").IsZero()
	}
	return false, false
}

// waiter is a second process that reports what its writes do on the server.
type waiter struct {
	*idemmongo.Store

	conflicts chan struct{} // receives a value whenever a probe finds a transaction

	mu       sync.Mutex
	inServer map[int64]string // the writes outside a transaction that have no reply yet
	writes   int
}

func newWaiter(t *testing.T, a *app, opts *options.ClientOptions) *waiter {
	t.Helper()
	w := &waiter{conflicts: make(chan struct{}), inServer: make(map[int64]string)}
	finish := func(id int64) {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.inServer, id)
	}
	opts.SetMonitor(&event.CommandMonitor{
		Started: func(_ context.Context, e *event.CommandStartedEvent) {
			if writes, inTransaction := isRecordWrite(e); writes && !inTransaction {
				if e.Command.Lookup("maxTimeMS").IsZero() || strings.Contains(e.Command.String(), `"upsert"`) {
					t.Errorf("this write can wait in the server without a limit: %v", e.Command)
					go func() { w.conflicts <- struct{}{} }() // end the test
				}
				w.mu.Lock()
				defer w.mu.Unlock()
				w.inServer[e.RequestID] = e.CommandName
				w.writes++
			}
		},
		Succeeded: func(_ context.Context, e *event.CommandSucceededEvent) { finish(e.RequestID) },
		Failed: func(_ context.Context, e *event.CommandFailedEvent) {
			finish(e.RequestID)
			if strings.Contains(e.Failure.Error(), "WriteConflict") {
				select {
				case w.conflicts <- struct{}{}:
				default:
				}
			}
		},
	})

	var err error
	w.Store, err = idemmongo.New(connect(t, opts).Database(a.db.Name()))
	testenv.Must(t, err)
	return w
}

// holdAll begins a transaction that holds every record, and the key if it has none.
func (a *app) holdAll(k driver.Key) *mongo.Session {
	a.t.Helper()
	ctx, session := a.begin()
	id := bson.D{{Key: "scope", Value: []byte(k.Scope)}, {Key: "id", Value: []byte(k.ID)}}
	touch := bson.M{"$inc": bson.M{"held": 1}}
	testenv.Must(a.t, testenv.ErrorOf(a.store.Records().UpdateMany(ctx, bson.M{}, touch)))
	testenv.Must(a.t, testenv.ErrorOf(a.store.Records().UpdateOne(ctx, bson.M{"_id": id}, touch, options.UpdateOne().SetUpsert(true))))
	return session
}

// heldWrite is a request that has to write to a record that a transaction holds.
type heldWrite struct {
	setUp func(ctx context.Context, s *idemmongo.Store) error
	ahead time.Duration // how much time passes after setUp
	send  func(ctx context.Context, s *idemmongo.Store) (done bool, err error)
}

func heldWrites() map[string]heldWrite {
	p, step := claimOf("key"), claimOf("step")
	p.Input = []byte("input")
	stepCompletion := completionOf(step)
	stepCompletion.Step = &driver.StepOf{Key: p.Key, Generation: 1, Name: "step"}

	claim := func(ctx context.Context, s *idemmongo.Store) error { return testenv.ErrorOf(s.Claim(ctx, p)) }
	claimAndComplete := func(p driver.ClaimParams, c driver.CompleteParams) func(context.Context, *idemmongo.Store) error {
		return func(ctx context.Context, s *idemmongo.Store) error {
			if _, err := s.Claim(ctx, p); err != nil {
				return err
			}
			return testenv.ErrorOf(s.Complete(ctx, c))
		}
	}
	fenceOf := func(ctx context.Context, s *idemmongo.Store) int64 {
		seen, _ := s.Inspect(ctx, driver.InspectParams{Key: p.Key})
		return seen.Record.Fence
	}
	claimAgain := func(ctx context.Context, s *idemmongo.Store) (bool, error) {
		res, err := s.Claim(ctx, claimOf("key"))
		return res.Decision == driver.DecisionClaimed && !res.Own, err
	}
	purge := func(ctx context.Context, s *idemmongo.Store) (bool, error) {
		res, err := s.Purge(ctx, driver.PurgeParams{Limit: 10})
		return res.Purged+res.Erased == 1, err
	}
	withTombstone := completionOf(p)
	withTombstone.Tombstone = 24 * time.Hour

	return map[string]heldWrite{
		"a first claim": {send: claimAgain},
		"a takeover":    {setUp: claim, ahead: 90 * time.Minute, send: claimAgain},
		"a renewal": {setUp: claim, send: func(ctx context.Context, s *idemmongo.Store) (bool, error) {
			res, err := s.Renew(ctx, driver.RenewParams{Key: p.Key, Token: p.Token, Lease: 2 * time.Hour})
			return res.LeaseLeft > time.Hour, err
		}},
		"a completion": {setUp: claim, send: func(ctx context.Context, s *idemmongo.Store) (bool, error) {
			return true, testenv.ErrorOf(s.Complete(ctx, completionOf(p)))
		}},
		"a release": {setUp: claim, send: func(ctx context.Context, s *idemmongo.Store) (bool, error) {
			return true, testenv.ErrorOf(s.Release(ctx, driver.ReleaseParams{Key: p.Key, Token: p.Token}))
		}},
		"a step's mark on its parent": {setUp: claim, send: func(ctx context.Context, s *idemmongo.Store) (bool, error) {
			c := stepCompletion
			c.Step = &driver.StepOf{Key: p.Key, Generation: fenceOf(ctx, s), Name: "step"}
			return true, claimAndComplete(step, c)(ctx, s)
		}},
		"a postponement": {setUp: claim, ahead: 90 * time.Minute, send: func(ctx context.Context, s *idemmongo.Store) (bool, error) {
			res, err := s.Postpone(ctx, driver.PostponeParams{Key: p.Key, Fence: fenceOf(ctx, s), For: time.Minute, Format: 1})
			return res.Postponed, err
		}},
		"a resolution": {setUp: claimAndComplete(p, completionOf(p)), send: func(ctx context.Context, s *idemmongo.Store) (bool, error) {
			res, err := s.Resolve(ctx, driver.ResolveParams{Key: p.Key, Fence: fenceOf(ctx, s), Action: driver.ResolveForget, Format: 1})
			return res.Applied, err
		}},
		"a purge of records": {setUp: claimAndComplete(p, completionOf(p)), ahead: 2 * time.Hour, send: purge},
		"a purge of steps":   {setUp: claimAndComplete(step, stepCompletion), ahead: 2 * time.Hour, send: purge},
		"an erasure":         {setUp: claimAndComplete(p, withTombstone), ahead: 2 * time.Hour, send: purge},
	}
}

// A write that waited in the server would keep one of its few write tickets, and so stall all others.
func TestWriteWaitsForATransactionOutsideTheServer(t *testing.T) {
	t.Parallel()
	for name, c := range heldWrites() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onEachTopology(t, func(t *testing.T, a *app) {
				t.Helper()
				if c.setUp != nil {
					testenv.Must(t, c.setUp(t.Context(), a.store))
				}
				w := newWaiter(t, a, a.clientOptions())
				w.SetAhead(func() time.Duration { return c.ahead })
				holder := a.holdAll(claimOf("key").Key)

				var done bool
				ended := make(chan error, 1)
				go func() {
					var err error
					done, err = c.send(t.Context(), w.Store)
					ended <- err
				}()

				var before int
				for probe := range 3 {
					select {
					case <-w.conflicts:
					case err := <-ended:
						t.Fatalf("the request returned %v without waiting for the transaction", err)
					}
					w.mu.Lock()
					if len(w.inServer) > 0 || probe > 0 && w.writes > before {
						t.Errorf("a write went to the server during the wait: %v", w.inServer)
					}
					before = w.writes
					w.mu.Unlock()
					if w.RunningClaims() > 0 {
						t.Error("the waiting claim keeps its place in line")
					}
					if t.Failed() {
						break
					}
				}

				testenv.Must(t, holder.AbortTransaction(t.Context()))
				if err := <-ended; err != nil || !done {
					t.Errorf("after the transaction, got %v, %v; want the request to take effect", done, err)
				}
			})
		})
	}
}

// The probe's client neither aborts nor commits, so this is also what a crash leaves behind.
func TestProbeLocksNothing(t *testing.T) {
	t.Parallel()
	onEachTopology(t, func(t *testing.T, a *app) {
		t.Helper()
		testenv.Must(t, testenv.ErrorOf(a.store.Claim(t.Context(), claimOf("old"))))
		for id, inserts := range map[string]bool{"old": false, "new": true} {
			k := claimOf(id).Key
			if sent := a.sentBy(func() { a.store.Probe(t.Context(), k, inserts) }); len(sent) != 1 {
				t.Errorf("the probe sent %q, want one command", sent)
			}
			testenv.Must(t, a.holdAll(k).AbortTransaction(t.Context())) // it fails if the probe's transaction is open
		}
		if n, err := a.store.Records().CountDocuments(t.Context(), bson.M{"layout": 1, "probe": nil}); n != 1 || err != nil {
			t.Errorf("got %d, %v; want the record to be unchanged", n, err)
		}
	})
}

func TestClientsTimeoutEndsTheWaitForATransaction(t *testing.T) {
	t.Parallel()
	a := newApp(t, at(t, testenv.Mongo))
	w := newWaiter(t, a, a.clientOptions().SetTimeout(time.Second))
	p := claimOf("key")
	a.holdAll(p.Key)

	if _, err := w.Claim(t.Context(), p); !mongo.IsTimeout(err) {
		t.Errorf("got %v, want a timeout", err)
	}
}

func TestWriteWhoseReplyIsLostStillReportsItsEffect(t *testing.T) {
	t.Parallel()
	for name, c := range heldWrites() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := newApp(t, at(t, testenv.Mongo))
			if c.setUp != nil {
				testenv.Must(t, c.setUp(t.Context(), a.store))
			}
			opts := a.clientOptions()
			cutEveryOtherWrite(throughProxies(t, opts)[0])
			w := newWaiter(t, a, opts)
			w.SetAhead(func() time.Duration { return c.ahead })

			if done, err := c.send(t.Context(), w.Store); err != nil || !done {
				t.Errorf("got %v, %v; want the request to report its effect", done, err)
			}
		})
	}
}

// cutEveryOtherWrite loses the reply to the first write, the third, and so on.
func cutEveryOtherWrite(proxy *faults.Proxy) {
	var writes int
	var cut bool
	proxy.Handle(func(m faults.Message) faults.Fault {
		if m.Direction == faults.ToServer && bytes.Contains(m.Data, []byte("writeConcern")) {
			writes++
			cut = writes%2 == 1
		} else if m.Direction != faults.ToServer && cut {
			cut = false
			return faults.CutBefore
		}
		return faults.Pass
	})
}
