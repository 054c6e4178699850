package idemmongo_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/idem-go/idem"
	idemmongo "github.com/idem-go/idem/drivers/mongo"
	"github.com/idem-go/idem/internal/protocol/resume"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/backlog"
)

// copyCalls adds n copies of each waiting call.
func (a *app) copyCalls(n int) {
	ctx, records := a.t.Context(), a.db.Collection(idemmongo.DefaultCollection)
	waiting := bson.M{"resumeAt": bson.M{"$exists": true}}
	var calls []bson.M
	cursor, err := records.Find(ctx, waiting)
	testenv.Must(a.t, err)
	testenv.Must(a.t, cursor.All(ctx, &calls))
	earlier := bson.A{bson.M{"$set": bson.M{"resumeAt": bson.M{"$subtract": bson.A{"$resumeAt", 3_600_000}}}}}
	testenv.Must(a.t, testenv.ErrorOf(records.UpdateMany(ctx, waiting, earlier)))

	for i := range n {
		for j, call := range calls {
			id, _ := call["_id"].(bson.D)
			id = slices.Clone(id)
			id[1].Value = fmt.Appendf(nil, "copy %d of %d", i, j)
			call["_id"] = id
		}
		testenv.Must(a.t, testenv.ErrorOf(records.InsertMany(ctx, calls)))
	}
}

func TestBacklogCostsTheSameForEachCallWhateverItsSize(t *testing.T) {
	t.Parallel()
	backlog.WantConstantCost(t, 30, func() backlog.Store {
		a := newApp(t, at(t, testenv.Mongo))
		testenv.Must(t, a.db.CreateCollection(t.Context(), "system.profile", options.CreateCollection().SetCapped(true).SetSizeInBytes(128<<20)))
		return backlog.Store{Driver: a.store, Copy: a.copyCalls, Reads: func(f func()) (n int) {
			for _, w := range a.profile(f) {
				n += w.Examined + w.Keys
			}
			return n
		}}
	})
}

func TestOpenTransactionThatRepeatsCallsDoesNotHoldThemUp(t *testing.T) {
	t.Parallel()
	const calls = 10
	a := newApp(t, at(t, testenv.Mongo))
	op, err := idem.New("events", a.store, idem.AtLeastOnce, idem.WithLogger(slog.New(slog.DiscardHandler)))
	testenv.Must(t, err)
	var sent atomic.Int64
	publish, err := idem.Later(op, "publish", idem.KeyOf(strings.Clone), func(ctx context.Context, _ string) error {
		if run, _ := idem.FromContext(ctx); run.Number() == 1 {
			return errors.New("the broker is down")
		}
		sent.Add(1)
		return nil
	})
	testenv.Must(t, err)
	publishAll := func(ctx context.Context) {
		for i := range calls {
			testenv.Must(t, publish(ctx, strconv.Itoa(i)))
		}
		testenv.Must(t, op.Drain(t.Context()))
	}
	publishAll(t.Context())

	testenv.Must(t, call(t.Context(), "repeats", func(ctx context.Context) error {
		publishAll(ctx)
		return op.ResumeOnce(resume.OneRound(t.Context()))
	}, a.exactly))
	testenv.Must(t, op.Drain(t.Context()))
	if got := sent.Load(); got != calls {
		t.Errorf("%d calls were sent, want %d", got, calls)
	}
}
