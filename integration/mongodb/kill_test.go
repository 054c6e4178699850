package mongodb

import (
	"context"
	"slices"
	"strconv"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/integration/mongotest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/stores"
)

const payer testenv.Child[payment] = "IDEM_TEST_PAYMENT"

type payment struct {
	URL string `json:"url"`
	Key string `json:"key"`
}

func payInChild(p payment) error { return p.pay(context.Background(), faults.CrasherFromEnv()) }

func (p payment) pay(ctx context.Context, crasher *faults.Crasher) error {
	store, err := stores.Open(ctx, p.URL, stores.Options{Existing: true})
	if err != nil {
		return err
	}
	defer func() { _ = store.Close() }()

	op, err := idem.New("payments", faults.WithPoints(store.Driver, crasher), idem.ExactlyOnce, idem.WithWait(patience))
	if err != nil {
		return err
	}

	return idem.Do(ctx, p.Key, func(ctx context.Context) error {
		if err := insert(ctx, "debits", p.Key); err != nil {
			return err
		}

		crasher.Point("between the writes")

		return insert(ctx, "credits", p.Key)
	}, idem.On(op))
}

func TestRetryAfterAKilledProcessLeavesOneEffect(t *testing.T) {
	t.Parallel()

	// The retries wait for the server to end the transactions of the dead, and their own must outlast a stall.
	url := startCluster(t, testenv.Size(0, 2), 1, "--setParameter=transactionLifetimeLimitSeconds=20").URL()
	db := mongotest.Connect(t, url)
	mongotest.Store(t, db, "records")
	mongotest.Create(t, db, "debits")
	mongotest.Create(t, db, "credits")

	url += "#records"

	// Each process is killed one point later than the one before, until one survives. If a slow server has made a call begin
	// a second transaction, the points have shifted, and the next process is killed at the same number.
	var killedAt []string
	for n := 1; ; {
		points, killed, err := faults.Crash(t.Context(), payer.Command(t, payment{url, strconv.Itoa(len(killedAt))}), n)
		testenv.Must(t, err)
		if !killed {
			break
		}
		killedAt = append(killedAt, points[n-1])
		if beganAgain := n > 1 && points[1] != "before the function"; !beganAgain {
			n++
		}
		if len(killedAt) > 50 {
			t.Fatalf("got processes that were killed at %q, want one that survives", killedAt)
		}
	}
	if !slices.Contains(killedAt, "between the writes") {
		t.Fatalf("got processes that were killed at %q, want one between the writes", killedAt)
	}

	for n, point := range killedAt {
		key := strconv.Itoa(n)
		testenv.Must(t, payment{url, key}.pay(t.Context(), nil))

		for _, collection := range []string{"debits", "credits"} {
			if got, err := db.Collection(collection).CountDocuments(t.Context(), bson.M{"key": key}); err != nil || got != 1 {
				t.Errorf("killed %s: got %d %s, %v, want 1", point, got, collection, err)
			}
		}
	}

	t.Logf("killed at %q", killedAt)
}
