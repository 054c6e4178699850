package tests_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/internal/driverkit/batch"
	"github.com/idem-go/idem/internal/testenv"
)

// expectOutcome inspects a key, which must have the given outcome, or no record if want is empty.
func (b *testStore) expectOutcome(ctx context.Context, k driver.Key, want string) {
	res, err := b.Inspect(ctx, driver.InspectParams{Key: k})
	if got := string(res.Record.Outcome); err != nil || res.Found != (want != "") || got != want {
		b.t.Errorf("%q: got %.40q, found: %v, %v, want %.40q", k.ID, got, res.Found, err, want)
	}
}

// checkSharedReads reads a full batch of keys. Each occurs twice, and half of them have no record.
// It counts round trips, because the members of a failed batch silently send their own reads.
func (s server) checkSharedReads(t *testing.T, owner *testStore) {
	t.Helper()
	keys := members("read")[:batch.Size/2]
	outcomes := map[driver.Key]string{}
	for _, p := range keys[:len(keys)/2] {
		owner.claimNew(p)
		owner.completeWithID(p)
		outcomes[p.Key] = p.Key.ID
	}

	b, proxy := s.through(t, owner)
	b.onlyFullBatches()
	before := proxy.RoundTrips()
	atOnce(slices.Repeat(keys, 2), func(p driver.ClaimParams) { b.expectOutcome(t.Context(), p.Key, outcomes[p.Key]) })
	if got := proxy.RoundTrips() - before; got > 2 {
		t.Errorf("got %d round trips, want one to read and at most one to prepare", got)
	}
}

func TestConcurrentReadsShareARoundTrip(t *testing.T) {
	t.Parallel()
	for name, s := range servers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if s.isMySQL() {
				s.params += "&sql_select_limit=1"
			}
			s.checkSharedReads(t, s.open(t))
		})
	}
}

// A batch returns no row for a large outcome, just as if its reply had been cut short.
func TestKeyThatIsMissingFromABatchsReplyIsReadAgain(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.open(t)
		claims := members("k")
		outcomes := map[driver.Key]string{}
		for i, p := range claims[:2] {
			outcomes[p.Key] = strings.Repeat("x", dialect.MaxBatchedReplay+i)
			b.claimNew(p)
			b.mustComplete(p, outcomes[p.Key])
		}

		b.onlyFullBatches()
		atOnce(claims, func(p driver.ClaimParams) { b.expectOutcome(t.Context(), p.Key, outcomes[p.Key]) })
	})
}

func TestReadInATransactionJoinsNoBatch(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.open(t)
		b.onlyFullBatches() // a single read that joined one would wait forever
		tx := b.db.MustBegin()
		defer func() { _ = tx.Rollback() }()
		joined := b.Join(t.Context(), tx)
		testenv.Must(t, testenv.ErrorOf(b.transact(joined, claimOf("k"), b.write("k"))))

		b.expectOutcome(joined, key("k"), "k")
		b.expectOutcome(driver.HideTransactions(joined), key("k"), "")
	})
}

func TestBatchThatBreaksMidReplyHidesNoRecord(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		owner := s.open(t)
		claims := members("k")
		atOnce(claims, owner.claimNew)
		atOnce(claims, owner.completeWithID)

		b, proxy := s.through(t, owner)
		b.onlyFullBatches()
		read := func(p driver.ClaimParams) { b.expectOutcome(t.Context(), p.Key, p.Key.ID) }
		atOnce(claims, read) // prepares the statement, so that the next reply holds the rows
		proxy.Handle(func(m faults.Message) faults.Fault {
			if m.Direction == faults.ToClient && m.N == 1 {
				return faults.CutWithin
			}
			return faults.Pass
		})
		atOnce(claims, read)
	})
}

// describeRecord returns what Inspect reports about a key, except for the durations that shrink as
// time passes.
func (b *testStore) describeRecord(k driver.Key) string {
	res, err := b.Inspect(b.t.Context(), driver.InspectParams{Key: k})
	res.Record.LeaseLeft = 0
	res.Record.LifeLeft = 0
	return fmt.Sprintf("%+v, %v", res, err)
}

// The rows of a batch are scanned into the same variables, so a damaged or missing record could
// affect the next one.
func TestBatchReadsTheSameRecordsAsSingleStatements(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		single := s.open(t, idemsql.WithoutBatches())
		change := func(assignment string) func(driver.ClaimParams) {
			return func(p driver.ClaimParams) {
				single.db.MustExec(single.db.Rebind("UPDATE "+single.table+" SET "+assignment+" WHERE id = ?"), []byte(p.Key.ID))
			}
		}
		afterClaim := []func(driver.ClaimParams){
			func(driver.ClaimParams) {},
			single.completeWithID,
			func(p driver.ClaimParams) {
				testenv.Must(t, testenv.ErrorOf(single.Release(t.Context(), releaseOf(p))))
			},
			change("lease_end = claimed_at - 600000000"), // expired ten minutes ago
			change("lease_end = NULL"),                   // damaged
			change("format = 99"),
			change("scope = 'refunds'"),
		}
		claims := members("k")
		for i, p := range claims[:3*len(afterClaim)] {
			p.Lease = time.Hour
			single.claimNew(p)
			afterClaim[i%len(afterClaim)](p)
		}

		batched := s.openTable(t, single.path, single.table)
		batched.onlyFullBatches()
		atOnce(claims, func(p driver.ClaimParams) {
			if got, want := batched.describeRecord(p.Key), single.describeRecord(p.Key); got != want {
				t.Errorf("%q: got %s\nwant %s", p.Key.ID, got, want)
			}
		})
	})
}

// holdBatchedRead starts to read the key "k" in a batch. It returns once the server replied, but
// the reader's only connection receives nothing until the test calls deliver.
func (s server) holdBatchedRead(ctx context.Context, t *testing.T, owner *testStore) (reader *testStore, result <-chan error, deliver func()) {
	t.Helper()
	reader, proxy := s.through(t, owner)
	store, err := idemsql.New(new(batch.Probe).Into(ctx), reader.db, reader.opts...)
	testenv.Must(t, err)
	reader.Store = store
	read := func() error { return testenv.ErrorOf(reader.Inspect(ctx, driver.InspectParams{Key: key("k")})) }
	testenv.Must(t, read()) // prepares the statement, so that the next reply holds the row

	replied, delivered := make(chan struct{}), make(chan struct{})
	deliver = sync.OnceFunc(func() { close(delivered) })
	t.Cleanup(deliver)
	proxy.Handle(func(m faults.Message) faults.Fault {
		if m.Direction == faults.ToClient && m.N == 1 {
			close(replied)
			<-delivered
		}
		return faults.Pass
	})

	errs := make(chan error, 1)
	go func() { errs <- read() }()
	<-replied
	return reader, errs, deliver
}

// waitReportingContext calls onWait when a request begins to wait for it.
type waitReportingContext struct {
	context.Context

	onWait func()
}

func (c waitReportingContext) Done() <-chan struct{} {
	c.onWait()
	return c.Context.Done()
}

func TestReadDoesNotShareTheReplyToAnEarlierBatch(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		owner := s.open(t)
		reader, earlier, deliver := s.holdBatchedRead(t.Context(), t, owner)
		p := claimOf("k")
		owner.claimNew(p)
		owner.completeWithID(p)

		reader.expectOutcome(waitReportingContext{t.Context(), deliver}, p.Key, "k")
		testenv.Must(t, <-earlier)
	})
}

// A batch of one would be longer, because it sends its key as hexadecimal text.
func TestSingleReaderSendsNoMoreThanWithoutBatches(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		owner := s.open(t)
		sentBy := func(opts ...idemsql.Option) (sent []byte) {
			b, proxy := s.through(t, owner, opts...)
			b.expectOutcome(t.Context(), key("k"), "") // prepares the statement
			proxy.Handle(func(m faults.Message) faults.Fault {
				if m.Direction == faults.ToServer {
					sent = append(sent, m.Data...)
				}
				return faults.Pass
			})
			b.expectOutcome(t.Context(), key("k"), "")
			proxy.Handle(nil)
			return sent
		}
		if got, want := sentBy(), sentBy(idemsql.WithoutBatches()); len(got) != len(want) {
			t.Errorf("got %q\nwant as many bytes as in %q", got, want)
		}
	})
}

func TestReadOnVitessJoinsNoBatch(t *testing.T) {
	t.Parallel()
	owner := servers["mysql"].open(t)
	b := &testStore{t: t, db: owner.withVersion(t, "8.4.6-Vitess").DB(), opts: owner.opts}
	b.onlyFullBatches() // a single read that joined one would wait forever
	b.expectOutcome(t.Context(), key("k"), "")
}
