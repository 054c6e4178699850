package mongodb

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/integration/internal/mongotest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

const (
	racers   = 3
	accounts = 500
	deposit  = 1_000_000

	letterEvery  = 4 // transfers
	declineEvery = 5

	declinedReceipt = "declined"
)

// bank makes ExactlyOnce transfers between accounts, and sends an AtMostOnce letter for some of
// them.
type bank struct {
	t         *testing.T
	db        *mongo.Database
	clients   [racers]client
	transfers []transfer
	finished  atomic.Int64

	mu      sync.Mutex
	retries map[string]int // by reason
	slowest time.Duration
}

// client shares nothing with the others, like a process.
type client struct {
	db                 *mongo.Database
	transfers, letters *idem.Operation
}

type transfer struct {
	key             string
	from, to, cents int
	hasLetter       bool
	lacksFunds      atomic.Bool // its first run that gets far enough is declined, and then the funds arrive

	receipts       [racers]string // what each client was told
	letters        atomic.Int64   // how many were sent
	letterRecorded atomic.Bool    // a client was told that the outcome is stored
}

type account struct {
	ID    int `bson:"_id"`
	Cents int `bson:"cents"`
}

// entry is a line of the ledger. Nothing but idem keeps a key from having two.
type entry struct {
	Receipt string `bson:"_id"`
	Key     string `bson:"key"`
}

func newBank(t *testing.T, url string, count int) *bank {
	t.Helper()

	b := &bank{t: t, db: mongotest.Connect(t, url), transfers: make([]transfer, count), retries: map[string]int{}}

	opened := make([]account, accounts)
	for i := range opened {
		opened[i] = account{ID: i, Cents: deposit}
	}

	mongotest.Create(t, b.db, "ledger")
	_, err := mongotest.Create(t, b.db, "accounts").InsertMany(t.Context(), opened)
	testenv.Must(t, err)

	storeDeclines := []idem.OperationOption{idem.WithFailurePolicy(idem.PolicyCache), idem.ReplayableSentinel("funds", errNoFunds)}
	for i := range b.clients {
		db := mongotest.Connect(t, url)
		store := mongotest.Store(t, db, "records")
		b.clients[i] = client{
			db:        db,
			transfers: stores.Operation(t, "transfers", store, idem.ExactlyOnce, storeDeclines...),
			letters:   stores.Operation(t, "letters", store, idem.AtMostOnce),
		}
	}

	random := mathrand.New(mathrand.NewPCG(1, 0))
	for i := range b.transfers {
		b.transfers[i] = transfer{
			key:       fmt.Sprint("transfer-", i),
			from:      random.IntN(accounts),
			to:        random.IntN(accounts),
			cents:     1 + random.IntN(999),
			hasLetter: i%letterEvery == 0,
		}
		b.transfers[i].lacksFunds.Store(i%declineEvery == 0)
	}

	return b
}

// transfer returns declinedReceipt if the transfer was declined.
func (c client) transfer(ctx context.Context, tr *transfer) (string, error) {
	receipt, err := idem.Execute(ctx, tr.key, func(ctx context.Context) (string, error) {
		for _, change := range []account{{tr.from, -tr.cents}, {tr.to, tr.cents}} {
			if _, err := c.db.Collection("accounts").UpdateByID(ctx, change.ID, bson.M{"$inc": bson.M{"cents": change.Cents}}); err != nil {
				return "", err
			}
		}

		if tr.lacksFunds.Swap(false) {
			return "", errNoFunds
		}

		receipt := rand.Text()
		_, err := c.db.Collection("ledger").InsertOne(ctx, entry{receipt, tr.key})

		return receipt, err
	}, idem.On(c.transfers))
	if errors.Is(err, errNoFunds) {
		return declinedReceipt, nil
	}

	return receipt, err
}

func (c client) sendLetter(ctx context.Context, tr *transfer) error {
	result, err := idem.ExecuteResult(ctx, tr.key, func(context.Context) (int64, error) { return tr.letters.Add(1), nil }, idem.On(c.letters))
	if err == nil && result.Recorded {
		tr.letterRecorded.Store(true)
	}

	return err
}

// race lets all clients make the same transfer and send its letter at the same time.
func (b *bank) race(tr *transfer) {
	var all sync.WaitGroup

	for i, c := range b.clients {
		all.Go(func() {
			b.retry(tr.key, func(ctx context.Context) (err error) {
				tr.receipts[i], err = c.transfer(ctx, tr)

				return err
			})
		})

		if !tr.hasLetter {
			continue
		}

		all.Go(func() {
			b.retry(tr.key, func(ctx context.Context) error {
				if err := c.sendLetter(ctx, tr); !errors.Is(err, idem.ErrOutcomeUnknown) {
					return err
				}

				return nil // another client is sending it, or nobody knows; the audit asks again
			})
		})
	}

	all.Wait()
}

// retry repeats a call until it succeeds. No fault may cause an error that tells a client to give
// up.
func (b *bank) retry(key string, call func(context.Context) error) {
	ctx, cancel := context.WithTimeout(b.t.Context(), patience)
	defer cancel()

	began := time.Now()

	for pause := 50 * time.Millisecond; !b.t.Failed(); pause = min(2*pause, time.Second) {
		err := call(ctx)
		b.count(err, time.Since(began))

		switch {
		case err == nil:
			return
		case isFinal(err) || ctx.Err() != nil:
			b.t.Errorf("%s: got %v after %v, want success or a retryable error", key, err, time.Since(began))
		default:
			time.Sleep(pause)
		}
	}
}

// isFinal reports whether idem has stored a failure, or says that a retry cannot help.
func isFinal(err error) bool {
	var known *idem.Error

	return errors.As(err, new(*idem.ReplayedError)) || errors.As(err, &known) && !known.Retryable()
}

func (b *bank) count(err error, took time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()

	b.slowest = max(b.slowest, took)

	var known *idem.Error

	switch {
	case errors.As(err, &known):
		b.retries[known.Reason.Error()]++
	case err != nil:
		b.retries["the function's error"]++
	}
}

func (b *bank) audit() {
	b.auditLedger()
	b.auditBalances()
	b.auditLetters()
	b.t.Logf("retries: %v; the slowest call took %v with its retries", b.retries, b.slowest.Round(time.Millisecond))
}

func (b *bank) auditLedger() {
	entries := readAll[entry](b.t, b.db.Collection("ledger"))

	receipts := map[string][]string{}
	for _, e := range entries {
		receipts[e.Key] = append(receipts[e.Key], e.Receipt)
	}

	for i := range b.transfers {
		tr := &b.transfers[i]

		var late string // the record must have survived the later faults too

		b.retry(tr.key, func(ctx context.Context) (err error) {
			late, err = b.clients[i%racers].transfer(ctx, tr)

			return err
		})

		told := slices.Compact(append(tr.receipts[:], late))

		got := receipts[tr.key]
		if len(got) == 0 {
			got = []string{declinedReceipt}
		}

		if len(got) != 1 || !slices.Equal(got, told) {
			b.t.Fatalf("%s: the ledger has %q, and clients got %q; want one and the same receipt", tr.key, got, told)
		}
	}

	b.t.Logf("%d transfers, %d entries in the ledger", len(b.transfers), len(entries))
}

func (b *bank) auditBalances() {
	want := slices.Repeat([]int{deposit}, accounts)

	for i := range b.transfers {
		tr := &b.transfers[i]
		if tr.receipts[0] == declinedReceipt {
			continue
		}

		want[tr.from] -= tr.cents
		want[tr.to] += tr.cents
	}

	sum := 0

	for _, a := range readAll[account](b.t, b.db.Collection("accounts")) {
		sum += a.Cents

		if a.Cents != want[a.ID] {
			b.t.Errorf("account %d: got %d cents, want %d", a.ID, a.Cents, want[a.ID])
		}
	}

	if sum != accounts*deposit {
		b.t.Errorf("got the sum %d, want %d", sum, accounts*deposit)
	}
}

func (b *bank) auditLetters() {
	var known, unknown int

	for i := 0; i < len(b.transfers); i += letterEvery {
		tr := &b.transfers[i]
		err := b.clients[i%racers].sendLetter(b.t.Context(), tr)

		switch sent := tr.letters.Load(); {
		case err == nil && sent == 1:
			known++
		case errors.Is(err, idem.ErrOutcomeUnknown) && sent <= 1 && !tr.letterRecorded.Load():
			unknown++
		default:
			b.t.Fatalf("%s: got %d letters, %v, want one letter, or an unknown outcome that was never known", tr.key, sent, err)
		}
	}

	b.t.Logf("%d letters, %d of them with an unknown outcome", known+unknown, unknown)
}

func readAll[T any](t *testing.T, collection *mongo.Collection) (all []T) {
	t.Helper()

	cursor, err := collection.Find(t.Context(), bson.M{})
	testenv.Must(t, err)
	testenv.Must(t, cursor.All(t.Context(), &all))

	return all
}
