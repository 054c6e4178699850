package idemsql

import (
	"context"
	sqldriver "database/sql/driver"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/internal/testenv"
)

var tenDueKeys = driver.UnfinishedParams{Scope: "payments", Limit: 10}

func TestDueIndexIsForcedWhileItExistsAndLookedForOnceAMinute(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		type requests struct{ checks, forced, plain int }
		server := newStubServer(t, MySQL, nil)
		for _, step := range []struct {
			what    string
			after   time.Duration
			replies stubReplies
			want    requests // so far
		}{
			{"without the index", 0, stubReplies{stmt.HasDueIndex: stubRow(0)}, requests{1, 0, 1}},
			{"just after it was added", time.Second, stubReplies{stmt.HasDueIndex: stubRow(1)}, requests{1, 0, 2}},
			{"a minute later", time.Minute, nil, requests{2, 1, 2}},
			{"an hour later", time.Hour, nil, requests{2, 2, 2}},
			{"when it was dropped", 0, stubReplies{stmt.UnfinishedByIndex: {err: errors.New("no such index")}}, requests{2, 3, 3}},
			{"just after that", time.Second, nil, requests{2, 3, 4}},
			{"when a check fails", time.Minute, stubReplies{stmt.HasDueIndex: {err: errDiskFull}}, requests{3, 3, 5}},
			{"just after the failure", time.Second, nil, requests{4, 3, 6}},
		} {
			time.Sleep(step.after)
			server.set(step.replies)
			testenv.Must(t, testenv.ErrorOf(server.store.Unfinished(t.Context(), tenDueKeys)))
			got := requests{len(server.requests(stmt.HasDueIndex)), len(server.requests(stmt.UnfinishedByIndex)), len(server.requests(stmt.Unfinished))}
			if got != step.want {
				t.Fatalf("%s: got %+v, want %+v", step.what, got, step.want)
			}
		}
		if counts := len(server.requests(stmt.Count)); counts != 0 {
			t.Errorf("the keys were counted %d times, want never", counts)
		}
	})
}

func TestSearchThatTimesOutDoesNotBlameTheDueIndex(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server := newStubServer(t, MySQL, stubReplies{
			stmt.HasDueIndex: stubRow(1), stmt.UnfinishedByIndex: stubReply{delay: 2 * time.Second}.then(stubReply{}),
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := server.store.Unfinished(ctx, tenDueKeys); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want DeadlineExceeded", err)
		}

		testenv.Must(t, testenv.ErrorOf(server.store.Unfinished(t.Context(), tenDueKeys)))
		if plain := len(server.requests(stmt.Unfinished)); plain != 0 {
			t.Errorf("got %d searches without the index, want none", plain)
		}
		time.Sleep(time.Minute)
	})
}

func TestDamagedDueRecordIsReturnedWithItsKeyAndFence(t *testing.T) {
	t.Parallel()
	k := driver.Key{Scope: "payments", ID: "pay-1"}
	expired := stubKeyed(k, stubRecord(driver.StateReleased, driver.Token{1}, "1", "0"))
	server := newStubServer(t, SQLite, stubReplies{stmt.Unfinished: stubRow(append([]sqldriver.Value{8}, expired...)...)})
	if res, err := server.store.Unfinished(t.Context(), tenDueKeys); err != nil || len(res.Keys) != 1 || res.Keys[0].Key != k || res.Keys[0].Fence != 7 {
		t.Errorf("got %+v and %v, want %v with the fence 7", res.Keys, err, k)
	}
}
