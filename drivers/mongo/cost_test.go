package idemmongo_test

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemmongo "github.com/idem-go/idem/drivers/mongo"
	"github.com/idem-go/idem/internal/testenv"
)

// work is what the server's profiler has recorded about a command.
type work struct {
	Command  bson.Raw `bson:"command"`
	Examined int      `bson:"docsExamined"`
	Keys     int      `bson:"keysExamined"`
	Modified int      `bson:"nModified"`
	Upserted int      `bson:"nUpserted"`
}

// profile returns the work on the collection of records during f.
func (a *app) profile(f func()) (all []work) {
	a.t.Helper()
	ctx := a.t.Context()
	a.store.IgnoreSlowness()
	testenv.Must(a.t, a.db.RunCommand(ctx, bson.M{"profile": 2}).Err())
	f()
	testenv.Must(a.t, a.db.RunCommand(ctx, bson.M{"profile": 0}).Err())

	cursor, err := a.db.Collection("system.profile").Find(ctx, bson.M{"ns": a.db.Name() + "." + idemmongo.DefaultCollection})
	testenv.Must(a.t, err)
	testenv.Must(a.t, cursor.All(ctx, &all))
	if len(all) == 0 {
		a.t.Fatal("the profiler has recorded nothing")
	}
	return all
}

func TestFirstCallWithALeaseTakesThreeRoundTripsAndAReplayOneWithoutAWrite(t *testing.T) {
	t.Parallel()
	a := newApp(t, at(t, testenv.Mongo))
	wantCommands := func(op idem.ExecuteOption, want ...string) {
		t.Helper()
		got := a.sentBy(func() { testenv.Must(t, call(t.Context(), "key", nothing, op)) })
		if !slices.Equal(got, want) {
			t.Errorf("the call sent %q, want %q", got, want)
		}
	}

	wantCommands(a.leased, "aggregate", "insert", "findAndModify")
	wantCommands(a.exactly, "find", "findAndModify", "findAndModify", "commitTransaction")

	for _, w := range a.profile(func() {
		wantCommands(a.leased, "aggregate")
		wantCommands(a.exactly, "find")
	}) {
		if w.Modified+w.Upserted != 0 {
			t.Errorf("a replay has written: %+v", w)
		}
	}
}

func TestNoCommandReadsRecordsThatItDoesNotNeed(t *testing.T) {
	t.Parallel()
	const limit = 3
	ctx := t.Context()
	a := newApp(t, at(t, testenv.Mongo))
	must := func(_ any, err error) { t.Helper(); testenv.Must(t, err) }

	for i := range 60 {
		p := claimOf(strconv.Itoa(i))
		p.Key.Scope = []string{"a", "b", "c"}[i%3]
		p.Input = []byte("input")
		must(a.store.Claim(ctx, p))

		c := completionOf(p)
		if p.Key.Scope == "a" {
			c.Step = &driver.StepOf{Key: claimOf(strconv.Itoa(i)).Key, Generation: 1, Name: "step"}
		}
		if p.Key.Scope != "b" {
			must(a.store.Complete(ctx, c))
		}
	}

	for _, w := range a.profile(func() {
		key := claimOf("0").Key
		page, err := a.store.List(ctx, driver.ListParams{Scope: "c", Limit: limit})
		testenv.Must(t, err)
		must(a.store.List(ctx, driver.ListParams{After: page.Next, State: driver.StateUncertain, Limit: limit}))
		must(a.store.Inspect(ctx, driver.InspectParams{Key: key}))
		must(a.store.Resolve(ctx, driver.ResolveParams{Key: key, Action: driver.ResolveForget, Format: 1}))
		must(a.store.Unfinished(ctx, driver.UnfinishedParams{Scope: "c", Limit: limit}))
		must(a.store.Steps(ctx, driver.StepsParams{Key: key, Generation: 1}))

		a.store.SetAhead(func() time.Duration { return 2 * time.Hour })
		for range 10 {
			must(a.store.Purge(ctx, driver.PurgeParams{Limit: limit}))
		}
	}) {
		if w.Examined > 2*limit || w.Keys > 3*limit {
			t.Errorf("%d records and %d keys were read, want about %d: %v", w.Examined, w.Keys, limit, w.Command)
		}
	}
}
