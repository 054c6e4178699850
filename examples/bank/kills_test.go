package main

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/redis/rueidis"

	"github.com/idem-go/idem/examples/bank/db"
	"github.com/idem-go/idem/internal/testenv"
)

const everySeventhCommitFails = `
CREATE FUNCTION conflict() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE serialization_failure; END';
CREATE CONSTRAINT TRIGGER conflict AFTER INSERT ON transfers INITIALLY DEFERRED
FOR EACH ROW WHEN (NEW.id % 7 = 0) EXECUTE FUNCTION conflict()`

// hangTimeout limits the wait for one order or event. The test as a whole takes as long as the
// machine needs.
const hangTimeout = 5 * time.Minute

// purchase is what three clients have seen who sent the same order.
type purchase struct {
	receipts [3]string
	balances [3]int // of bob, read after the response that was no replay; -1: not read
}

func TestEachOrderIsBookedPaidAndAnnouncedOnceDespiteDuplicatesDeparturesConflictsAndKills(t *testing.T) {
	t.Parallel()
	const transfers, payouts, kills = 160, 40, 20
	d, paid := newDatabase(t), new(sync.Map)
	d.exec(t, everySeventhCommitFails)
	provider := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { paid.Store(r.Header.Get("Idempotency-Key"), true) }))
	defer provider.Close()
	s := settings{
		Listen: testenv.Address(t), Database: d.pool.Config().ConnString(), Provider: provider.URL,
		Broker: testenv.Backend(t, testenv.Redis), Stream: testenv.UniqueName(),
	}
	ctx := t.Context()

	finished, slots := make(chan purchase), make(chan struct{}, 30)
	for key := range transfers + payouts {
		go func() {
			slots <- struct{}{}
			p := buy(ctx, s.Listen, strconv.Itoa(key), key < payouts)
			finished <- p
			<-slots
		}()
	}

	var purchases []purchase
	for range kills {
		purchases = append(purchases, serveAndKill(t, s, finished, (transfers+payouts)/kills)...)
	}
	service.Start(t, s) // it sends the events that the others have left

	testenv.Must(t, d.audit(ctx, transfers, payouts))
	rows, _ := d.pool.Query(ctx, "SELECT id, sender, recipient, cents FROM transfers ORDER BY id")
	booked := must(pgx.CollectRows(rows, pgx.RowToStructByPos[db.Transfer]))
	checkPurchases(t, purchases, booked)
	checkEvents(ctx, t, s, booked)

	payments := 0
	paid.Range(func(_, _ any) bool { payments++; return true })
	if payments != payouts {
		t.Errorf("the provider has seen %d keys, want %d", payments, payouts)
	}
}

// serveAndKill starts the service, and kills it after n purchases have finished.
func serveAndKill(t *testing.T, s settings, finished <-chan purchase, n int) (purchases []purchase) {
	t.Helper()
	var output bytes.Buffer
	process := service.Command(t, s)
	process.Stderr = &output
	testenv.Must(t, process.Start())
	ended := make(chan struct{})
	go func() {
		_ = process.Wait()
		close(ended)
	}()

	for len(purchases) < n {
		select {
		case p := <-finished:
			purchases = append(purchases, p)
		case <-ended:
			t.Fatalf("the service has ended before it was killed: %v\n%s", process.ProcessState, &output)
		case <-time.After(hangTimeout):
			testenv.Must(t, process.Process.Signal(syscall.SIGQUIT)) // it prints its goroutines, and ends
			<-ended
			t.Fatalf("no order has finished for %v:\n%s", hangTimeout, &output)
		}
	}

	testenv.Must(t, process.Process.Kill())
	<-ended
	return purchases
}

// checkPurchases checks that all clients of an order have the same receipt, and that none has read
// a stale balance.
func checkPurchases(t *testing.T, purchases []purchase, booked []db.Transfer) {
	t.Helper()
	balanceAfter, balance, reads := make(map[int64]int), 0, 0
	for _, row := range booked {
		if row.Recipient == "bob" { // these transfers hold the lock on bob's row when they get their IDs
			balance++
			balanceAfter[row.ID] = balance
		}
	}

	for _, p := range purchases {
		var made db.Transfer
		if json.Unmarshal([]byte(p.receipts[0]), &made) != nil || p.receipts[0] != p.receipts[1] || p.receipts[0] != p.receipts[2] {
			t.Errorf("got the receipts %q, want three equal ones", p.receipts)
		}
		for _, read := range p.balances {
			if read < 0 {
				continue
			}
			if reads++; read < balanceAfter[made.ID] {
				t.Errorf("a client has read the balance %d after the transfer that made it %d", read, balanceAfter[made.ID])
			}
		}
	}
	if t.Logf("%d balances were read", reads); reads == 0 {
		t.Error("no client has read a balance")
	}
}

// checkEvents reads the stream until it has as many keys as there are transfers, and compares the
// two.
func checkEvents(ctx context.Context, t *testing.T, s settings, booked []db.Transfer) {
	t.Helper()
	redis := must(rueidis.NewClient(must(rueidis.ParseURL(s.Broker))))
	defer redis.Close()
	defer redis.Do(ctx, redis.B().Del().Key(s.Stream).Build())

	byKey, events := make(map[string]db.Transfer), 0
	for last := "0"; len(byKey) < len(booked); {
		read := redis.B().Xread().Block(hangTimeout.Milliseconds()).Streams().Key(s.Stream).Id(last).Build()
		streams, err := redis.Do(ctx, read).AsXRead()
		if err != nil {
			t.Fatalf("%d of %d events have arrived, and waiting %v for another returned: %v", len(byKey), len(booked), hangTimeout, err)
		}
		for _, event := range streams[s.Stream] {
			var announced db.Transfer
			testenv.Must(t, json.Unmarshal([]byte(event.FieldValues["transfer"]), &announced))
			byKey[event.FieldValues["key"]], last = announced, event.ID
			events++
		}
	}

	t.Logf("%d events with %d keys", events, len(byKey))
	if got := slices.SortedFunc(maps.Values(byKey), func(a, b db.Transfer) int { return int(a.ID - b.ID) }); !slices.Equal(got, booked) {
		t.Errorf("the events are %v, but the transfers are %v", got, booked)
	}
}

// buy lets three clients send the same order at the same time.
func buy(ctx context.Context, address, key string, isPayout bool) (p purchase) {
	path := "/transfers"
	if isPayout {
		path = "/payouts"
	}
	var clients sync.WaitGroup
	for i := range p.receipts {
		clients.Go(func() {
			var replayed bool
			p.receipts[i], replayed = insist(ctx, address+path, key, i == 0)
			if p.balances[i] = -1; !replayed && !isPayout {
				p.balances[i] = balanceOfBob(ctx, address)
			}
		})
	}
	clients.Wait()
	return p
}

// insist repeats a request until it gets a receipt. An impatient client leaves after it has first
// sent the request. It backs off after each refusal. Otherwise the retries can keep a slow service
// so busy that no payout keeps its lease.
func insist(ctx context.Context, url, key string, impatient bool) (receipt string, replayed bool) {
	first, leave := context.WithCancel(ctx)
	defer leave()
	first = httptrace.WithClientTrace(first, &httptrace.ClientTrace{WroteRequest: func(httptrace.WroteRequestInfo) {
		time.AfterFunc(5*time.Millisecond, leave)
	}})

	for pause := 200 * time.Millisecond; ctx.Err() == nil; time.Sleep(pause/2 + rand.N(pause)) {
		r := request(ctx, url, key, "bob")
		if impatient && first.Err() == nil {
			r = r.WithContext(first)
		}
		if res, err := http.DefaultClient.Do(r); err == nil {
			body, err := io.ReadAll(res.Body)
			_ = res.Body.Close()
			if err == nil && res.StatusCode == http.StatusCreated {
				return string(body), res.Header.Get("Idempotency-Replayed") != ""
			}
			pause = min(pause*3/2, time.Minute)
		}
	}
	return "", false
}

// balanceOfBob returns -1 if the service does not answer.
func balanceOfBob(ctx context.Context, address string) (cents int) {
	r := must(http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/balance", http.NoBody))
	r.SetBasicAuth("bob", "demo")
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		return -1
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK || json.NewDecoder(res.Body).Decode(&cents) != nil {
		return -1
	}
	return cents
}
