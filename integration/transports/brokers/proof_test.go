package brokers_test

import (
	"fmt"
	mathrand "math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// messagesEnv sets how many messages are sent through each broker. Set it to 10000 for a full test.
const messagesEnv = "IDEM_TEST_MESSAGES"

const consumers = 2

// usual maps each broker to the guarantee that CI uses for it. Together they cover
// all guarantees.
var usual = map[string]idem.Guarantee{
	"kafka": idem.ExactlyOnce, "nats": idem.ExactlyOnce, "rabbitmq": idem.AtMostOnce, "redis streams": idem.AtLeastOnce,
}

// TestKilledConsumersKeepTheGuarantee kills consumers at random times. Meanwhile messages are sent
// twice, are delivered again, and fail. Each message must have exactly one effect under
// ExactlyOnce, at most one under AtMostOnce, and at least one under AtLeastOnce.
func TestKilledConsumersKeepTheGuarantee(t *testing.T) {
	t.Parallel()
	n := 100
	if given := os.Getenv(messagesEnv); given != "" {
		var err error
		n, err = strconv.Atoi(given)
		testenv.Must(t, err)
	}
	for name := range brokers {
		for _, g := range []idem.Guarantee{idem.ExactlyOnce, idem.AtMostOnce, idem.AtLeastOnce} {
			if g != usual[name] && !testenv.All() {
				continue
			}
			t.Run(fmt.Sprintf("%s/%v", name, g), func(t *testing.T) {
				t.Parallel()
				prove(t, name, g, n)
			})
		}
	}
}

func prove(t *testing.T, name string, g idem.Guarantee, n int) {
	t.Helper()
	do := task{Broker: name, Topic: testenv.UniqueName(), Table: testenv.UniqueName(), Guarantee: g, DSN: testenv.Backend(t, testenv.Postgres)}
	db := prepare(t, do)
	b := brokers[name]
	do.Address = b.start(t, do.Topic)
	keys := shuffled(n)
	testenv.Must(t, b.publish(t.Context(), do, keys))

	running := make([]*process, consumers)
	for i := range running {
		running[i] = do.start(t)
	}
	began, kills := time.Now(), 0
	for ; kills < max(3, n/100); kills++ {
		time.Sleep(b.pause/2 + mathrand.N(b.pause))
		i := mathrand.IntN(len(running))
		running[i].kill()
		running[i] = do.start(t)
	}
	for {
		await(t, do)
		for i := range running {
			running[i].kill()
			kills++
		}
		if left, err := b.left(t.Context(), do, true); left == 0 || err != nil {
			testenv.Must(t, err)
			break
		}
		for i := range running {
			running[i] = do.start(t)
		}
	}
	once, more := count(t, db, do)
	var handled int
	testenv.Must(t, db.Get(&handled, "SELECT count(*) FROM "+do.Table))
	t.Logf("%d messages, %d sent, %d handled, %d kills in %v: %d had one effect, %d more, %d none",
		n, len(keys), handled, kills, time.Since(began).Round(time.Second), once, more, n-once-more)
	switch {
	case handled != n,
		g == idem.ExactlyOnce && (once != n || more != 0),
		g == idem.AtMostOnce && (more != 0 || once == 0), // the number of interrupted messages is random
		g == idem.AtLeastOnce && once+more != n:
		t.Errorf("the effects violate the guarantee %v", g)
	}
}

// await waits until the broker has no messages left.
func await(t *testing.T, do task) {
	t.Helper()
	for end := time.Now().Add(20 * time.Minute); ; time.Sleep(100 * time.Millisecond) {
		left, err := brokers[do.Broker].left(t.Context(), do, false)
		testenv.Must(t, err)
		if left == 0 {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("the broker still has %d messages", left)
		}
	}
}

// prepare creates the tables.
func prepare(t *testing.T, do task) *sqlx.DB {
	t.Helper()
	db := sqlx.MustOpen("postgres", do.DSN)
	_, err := idemsql.Open(t.Context(), db, idemsql.WithTable(do.Table))
	testenv.Must(t, err)
	db.MustExec("CREATE TABLE " + do.Table + "_effects (id TEXT)")
	t.Cleanup(func() {
		for _, suffix := range []string{"", "_version", "_effects"} {
			db.MustExec("DROP TABLE " + do.Table + suffix)
		}
		_ = db.Close()
	})
	return db
}

// count returns how many messages had one effect, and how many had more.
func count(t *testing.T, db *sqlx.DB, do task) (once, more int) {
	t.Helper()
	var effects []int
	testenv.Must(t, db.Select(&effects, "SELECT count(*) FROM "+do.Table+"_effects GROUP BY id"))
	for _, e := range effects {
		if e == 1 {
			once++
		} else {
			more++
		}
	}
	return once, more
}
