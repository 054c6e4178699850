package mongodb

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	idemmongo "github.com/idem-go/idem/drivers/mongo"
	"github.com/idem-go/idem/integration/internal/mongotest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/stores"
)

const payer testenv.Child[payment] = "IDEM_TEST_PAYMENT"

var errNoFunds = errors.New("insufficient funds")

type payment struct {
	URL string `json:"url"`
	Key string `json:"key"`

	NeedsDeposit bool `json:"needsDeposit"` // without one, the payment is declined, and the decline is stored
}

func payInChild(p payment) error {
	err := p.pay(context.Background(), faults.CrasherFromEnv())
	if p.NeedsDeposit && errors.Is(err, errNoFunds) {
		return nil
	}

	return err
}

func (p payment) pay(ctx context.Context, crasher *faults.Crasher) error {
	store, err := stores.Open(ctx, p.URL, stores.Options{Existing: true})
	if err != nil {
		return err
	}
	defer func() { _ = store.Close() }()

	opts := []idem.OperationOption{idem.WithWait(patience)}
	if p.NeedsDeposit {
		opts = append(opts, idem.WithFailurePolicy(idem.PolicyCache), idem.ReplayableSentinel("funds", errNoFunds))
	}

	op, err := idem.New("payments", faults.WithPoints(store.Driver, crasher), idem.ExactlyOnce, opts...)
	if err != nil {
		return err
	}

	return idem.Do(ctx, p.Key, func(ctx context.Context) error {
		if err := insert(ctx, "debits", p.Key); err != nil {
			return err
		}

		crasher.Point("between the writes")

		if err := p.checkFunds(ctx); err != nil {
			return err
		}

		return insert(ctx, "credits", p.Key)
	}, idem.On(op))
}

func (p payment) checkFunds(ctx context.Context) error {
	if !p.NeedsDeposit {
		return nil
	}

	db, _ := idemmongo.Database(ctx)

	deposits, err := db.Collection("deposits").CountDocuments(ctx, bson.M{"key": p.Key})
	if err == nil && deposits == 0 {
		return errNoFunds
	}

	return err
}

// victim is a payment whose process was killed.
type victim struct {
	payment

	killedAt string
}

// killAtEveryPoint kills each process one point later than the one before, until one survives. Each
// payment has its own key, which starts with that of template.
func killAtEveryPoint(t *testing.T, template payment) (victims []victim, survivor payment) {
	t.Helper()

	for n := 1; len(victims) <= 50; {
		p := template
		p.Key += strconv.Itoa(len(victims))

		points, killed, err := faults.Crash(t.Context(), payer.Command(t, p), n)
		testenv.Must(t, err)
		if !killed {
			return victims, p
		}
		victims = append(victims, victim{p, points[n-1]})

		// If a slow server has made a call begin a second transaction, the points have shifted, and
		// the next process is killed at the same number.
		if beganAgain := n > 1 && points[1] != "before the function"; !beganAgain {
			n++
		}
	}

	t.Fatalf("got processes that were killed at %q, want one that survives", pointsOf(victims))

	return nil, payment{}
}

func pointsOf(victims []victim) (points []string) {
	for _, v := range victims {
		points = append(points, v.killedAt)
	}

	return points
}

func TestRetryAfterAKilledProcessLeavesOneEffectOrOneDecline(t *testing.T) {
	t.Parallel()

	// The retries wait for the server to end the transactions of the dead, and their own must
	// outlast a stall.
	url := startCluster(t, testenv.Size(0, 2), 1, "--setParameter=transactionLifetimeLimitSeconds=20").URL()
	db := mongotest.Connect(t, url)
	mongotest.Store(t, db, "records")
	mongotest.Create(t, db, "debits")
	mongotest.Create(t, db, "credits")
	deposits := mongotest.Create(t, db, "deposits")

	url += "#records"

	// All processes are killed before any retry, so that the test waits for their transactions only
	// once.
	paying, _ := killAtEveryPoint(t, payment{URL: url, Key: "paying-"})
	declining, toldDeclined := killAtEveryPoint(t, payment{URL: url, Key: "declining-", NeedsDeposit: true})
	t.Logf("killed at %q, and during a decline at %q", pointsOf(paying), pointsOf(declining))

	if !slices.Contains(pointsOf(paying), "between the writes") {
		t.Fatal("got no process that was killed between the writes, want one")
	}
	if rolledBack := slices.Index(pointsOf(declining), "after Transact"); rolledBack < 0 || rolledBack == len(declining)-1 {
		t.Fatal("got no process that was killed between the rollback and the second transaction, want one")
	}

	wantEntries := func(v victim, want int64) {
		for _, collection := range []string{"debits", "credits"} {
			if got, err := db.Collection(collection).CountDocuments(t.Context(), bson.M{"key": v.Key}); err != nil || got != want {
				t.Errorf("%s, killed %s: got %d %s, %v, want %d", v.Key, v.killedAt, got, collection, err, want)
			}
		}
	}

	for _, v := range paying {
		testenv.Must(t, v.pay(t.Context(), nil))
		wantEntries(v, 1)
	}

	// The funds arrive. A retry may pay if the decline wasn't stored, but not if a caller received
	// it.
	for _, v := range append(declining, victim{toldDeclined, "nowhere"}) {
		testenv.Must(t, testenv.ErrorOf(deposits.InsertOne(t.Context(), bson.M{"key": v.Key})))

		first, second := v.pay(t.Context(), nil), v.pay(t.Context(), nil)
		switch {
		case errors.Is(first, errNoFunds) && errors.Is(second, errNoFunds):
			wantEntries(v, 0)
		case first == nil && second == nil && v.payment != toldDeclined:
			wantEntries(v, 1)
		default:
			t.Errorf("%s, killed %s: the retries got %v and %v, want one answer for all callers", v.Key, v.killedAt, first, second)
		}
	}
}
