package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/internal/testenv"
)

const service testenv.Child[[2]string] = "IDEM_TEST_BANK"

func TestMain(m *testing.M) {
	gin.SetMode(gin.ReleaseMode)
	service.Main(func(task [2]string) error { return serve(context.Background(), task[0], task[1]) })
	m.Run()
}

// bank is a new schema with the tables of the service.
type bank struct {
	pool  *pgxpool.Pool
	store *idempgx.Store
}

func newBank(t *testing.T) bank {
	t.Helper()
	name := testenv.UniqueName()
	b := bank{pool: must(pgxpool.New(t.Context(), testenv.Backend(t, testenv.Postgres)+"&pool_max_conns=4&search_path="+name))}
	b.exec(t, "CREATE SCHEMA "+name+";"+schema)
	b.store = must(idempgx.Open(t.Context(), b.pool))
	t.Cleanup(func() {
		b.exec(t, "DROP SCHEMA "+name+" CASCADE")
		_ = b.store.Close()
		b.pool.Close()
	})
	return b
}

func (b bank) exec(tb testing.TB, text string) {
	tb.Helper()
	_, err := b.pool.Exec(context.WithoutCancel(tb.Context()), text)
	testenv.Must(tb, err)
}

// audit returns an error unless ada has made n transfers of one cent to bob.
func (b bank) audit(ctx context.Context, n int) error {
	var got [3]int
	err := b.pool.QueryRow(ctx, `SELECT (SELECT count(*) FROM transfers), 100000 - a.cents, b.cents
		FROM accounts a, accounts b WHERE a.owner = 'ada' AND b.owner = 'bob'`).Scan(&got[0], &got[1], &got[2])
	if err == nil && got != [3]int{n, n, n} {
		return fmt.Errorf("got %v transfers, debits and credits, want %d of each", got, n)
	}
	return err
}

func request(ctx context.Context, address, key, to string) *http.Request {
	r := must(http.NewRequestWithContext(ctx, http.MethodPost, "http://"+address+"/transfers", strings.NewReader(`{"cents": 1, "to": "`+to+`"}`)))
	r.SetBasicAuth("ada", "demo")
	r.Header.Set("Idempotency-Key", key)
	return r
}

func TestDebitIsRolledBackIfTheCreditFails(t *testing.T) {
	t.Parallel()
	b, w := newBank(t), httptest.NewRecorder()
	routes(must(idem.NewOperation("transfers", b.store, idem.ExactlyOnce))).ServeHTTP(w, request(t.Context(), testenv.Nobody, "k", "nobody"))
	if err := b.audit(t.Context(), 0); err != nil || w.Code != http.StatusNotFound {
		t.Errorf("got the status %d and %v, want 404 and nil", w.Code, err)
	}
}

func TestTransferSurvivesEveryFault(t *testing.T) {
	t.Parallel()
	b := newBank(t)
	emptied := idemtest.WithStore(func(tb testing.TB) driver.Driver {
		tb.Helper()
		b.exec(tb, "DELETE FROM idem_records; DELETE FROM transfers; DELETE FROM accounts;"+schema)
		return b.store
	})
	idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
		return idemtest.HTTP(routes(p.Operation("transfers", idem.ExactlyOnce)), request(t.Context(), testenv.Nobody, "k", "bob"))
	}, emptied, idemtest.WithCheck(func(idemtest.End) error { return b.audit(t.Context(), 1) }))
}

const everySeventhCommitFails = `
CREATE FUNCTION conflict() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE serialization_failure; END';
CREATE CONSTRAINT TRIGGER conflict AFTER INSERT ON transfers INITIALLY DEFERRED
FOR EACH ROW WHEN (NEW.id % 7 = 0) EXECUTE FUNCTION conflict()`

func TestEachKeyMakesOneTransferDespiteDuplicatesDeparturesConflictsAndKills(t *testing.T) {
	t.Parallel()
	const keys, lives = 200, 4
	b, address := newBank(t), testenv.Address(t)
	b.exec(t, everySeventhCommitFails)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()

	finished := make(chan [3]string, keys)
	for key := range keys {
		go func() {
			var clients sync.WaitGroup
			var receipts [3]string
			for i := range receipts {
				clients.Go(func() { receipts[i] = insist(ctx, address, strconv.Itoa(key), i == 0) })
			}
			clients.Wait()
			finished <- receipts
		}()
	}

	for range lives {
		process := service.Command(t, [2]string{b.pool.Config().ConnString(), address})
		testenv.Must(t, process.Start())
		for range keys / lives {
			if got := <-finished; got[0] == "" || got[0] != got[1] || got[0] != got[2] {
				t.Errorf("got the receipts %q, want three equal ones", got)
			}
		}
		testenv.Must(t, process.Process.Kill())
		_ = process.Wait()
	}
	testenv.Must(t, b.audit(t.Context(), keys))
}

// insist repeats a request until it gets a receipt. An impatient client leaves after it has first sent the request.
func insist(ctx context.Context, address, key string, impatient bool) string {
	first, leave := context.WithCancel(ctx)
	defer leave()
	first = httptrace.WithClientTrace(first, &httptrace.ClientTrace{WroteRequest: func(httptrace.WroteRequestInfo) {
		time.AfterFunc(5*time.Millisecond, leave)
	}})

	for retry := time.Tick(200 * time.Millisecond); ctx.Err() == nil; <-retry {
		r := request(ctx, address, key, "bob")
		if impatient && first.Err() == nil {
			r = r.WithContext(first)
		}
		if res, err := http.DefaultClient.Do(r); err == nil {
			receipt, err := io.ReadAll(res.Body)
			_ = res.Body.Close()
			if err == nil && res.StatusCode == http.StatusCreated {
				return string(receipt)
			}
		}
	}
	return ""
}
