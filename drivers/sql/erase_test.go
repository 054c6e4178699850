package idemsql

import (
	"errors"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/internal/testenv"
)

var erasedKey = driver.Key{Scope: "payments", ID: "pay-1"}

func TestOutcomeThatIsKeptForeverNeedsNoEraseTask(t *testing.T) {
	t.Parallel()
	for retention, want := range map[time.Duration]int{time.Hour: 1, driver.RetainForever: 0} {
		server := newStubServer(t, SQLite, nil)
		testenv.Must(t, server.store.db.poolExecutor().addEraseTask(t.Context(), erasedKey, "first", retention, time.Hour))
		if got := len(server.requests(stmt.InsertLink)); got != want {
			t.Errorf("with the retention %v: got %d tasks, want %d", retention, got, want)
		}
	}
}

// On MySQL, updating a task that doesn't exist would lock a gap in the index.
func TestForgetClearsOnlyAnEraseTaskThatExists(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		state     driver.State
		token     driver.Token
		tombstone string
		want      int
	}{
		"a tombstone":    {driver.StateCompleted, driver.Token{1}, "1000", 1},
		"no tombstone":   {driver.StateCompleted, driver.Token{1}, "0", 0},
		"a resolved key": {driver.StateCompleted, row.NoOwner, "1000", 0},
		"no outcome":     {driver.StateUncertain, driver.Token{1}, "1000", 0},
	} {
		server := newStubServer(t, SQLite, stubReplies{
			stmt.Read: stubRow(stubRecord(c.state, c.token, "1000", c.tombstone)...), stmt.Rewrite: stubRow(100),
		})
		res, err := server.store.Resolve(t.Context(), driver.ResolveParams{Key: erasedKey, Fence: 7, Action: driver.ResolveForget, Format: 1})
		if got := len(server.requests("SET outcome = substr")); err != nil || !res.Applied || got != c.want {
			t.Errorf("%s: got %+v, %v, and %d cleared tasks, want %d", name, res, err, got, c.want)
		}
	}
}

func TestEraseTouchesOnlyWhatExpired(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		state           driver.State
		tombstone       string
		outcomes, steps int
	}{
		"an outcome":                     {driver.StateCompleted, "0", 1, 1},
		"an outcome with a tombstone":    {driver.StateCompleted, "1000", 1, 0},
		"a record that holds no outcome": {driver.StateUncertain, "0", 0, 1},
	} {
		server := newStubServer(t, SQLite, stubReplies{stmt.Read: stubRow(stubRecord(c.state, driver.Token{1}, "1", c.tombstone)...)})
		_, err := server.store.Resolve(t.Context(), driver.ResolveParams{Key: erasedKey, Action: driver.ResolveErase, Format: 1})
		outcomes, steps := len(server.requests("SET outcome = CASE")), len(server.requests(stmt.Links))
		if err != nil || outcomes != c.outcomes || steps != c.steps {
			t.Errorf("%s: got %v after %d erasures and %d searches for steps, want %d and %d", name, err, outcomes, steps, c.outcomes, c.steps)
		}
	}
}

func TestPurgeReportsAnInterruptedListOfEraseTasks(t *testing.T) {
	t.Parallel()
	tasks := stubRow(stubKeyed(eraseTaskKey(erasedKey, "first"), stubRecord(driver.StateCompleted, row.NoOwner, "0", "0"))...)
	server := newStubServer(t, SQLite, stubReplies{stmt.DueEraseTasks: tasks.interrupted()})
	if _, err := server.store.Purge(t.Context(), driver.PurgeParams{Limit: 10}); !errors.Is(err, errDiskFull) {
		t.Errorf("got %v, want %v", err, errDiskFull)
	}
}
