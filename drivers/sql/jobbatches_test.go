package idemsql

import (
	"bytes"
	"context"
	sqldriver "database/sql/driver"
	"errors"
	"io"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/driverkit/batch"
	"github.com/idem-go/idem/internal/testenv"
)

var (
	jobInput, jobFingerprint = []byte("input"), []byte("v001a")

	waitingJob = stagedJob(stagedNow-1, jobInput)
	slowWrite  = []stagedReply{stagedAfter(time.Minute, stagedWrite)} // outlasts withinASecond
)

// stagedJob returns the record of a job that was released at end, after one run.
func stagedJob(end int64, input []byte) []sqldriver.Value {
	released := stagedRecord(driver.StateReleased, 2, end, stagedNow)
	return stagedValues(released[0], released[1], jobFingerprint, nil, input)
}

// scanned converts a staged record, which may be nil.
func scanned(t *testing.T, record []sqldriver.Value) *row.Record {
	t.Helper()
	if record == nil {
		return nil
	}
	r := &row.Record{Unit: time.Microsecond, Token: record[1].([]byte)}
	testenv.Must(t, r.Numbers().Scan(record[0]))
	r.Fingerprint, _ = record[2].([]byte)
	r.Outcome, _ = record[4].([]byte)
	return r
}

func withinASecond(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	t.Cleanup(cancel)
	return ctx
}

// newJobStore returns a store whose keys all have the given record. Its batches are requests such
// as "batch takeover", and write their members only if the reply changes a row.
func newJobStore(t *testing.T, probe *batch.Probe, record []sqldriver.Value, replies staging) *stagedStore {
	t.Helper()
	written := []stagedReply{stagedWrite}
	s := newStagedStore(t, MySQL, staging{
		"read": {stagedRow(record)}, "postpone": written, "batch takeover": written, "batch rewrite": written, "batch postponement": written,
	})
	s.stage(replies)
	run := func(ctx context.Context, _ sqlconn.Statements, members []*dialect.BatchRequest) error {
		reply := s.replyTo(ctx, "batch "+members[0].Kind.String())
		for _, m := range members {
			switch {
			case m.Kind == batch.Claim, m.Kind == batch.Read:
				m.Existing, m.Absent = scanned(t, record), record == nil
			case reply.changed > 0:
				m.WrittenAt = stagedNow
			}
		}
		return reply.err
	}
	s.db.dialect.Batches = func(*dialect.Dialect, string) dialect.Batches {
		return dialect.Batches{Claims: run, Reads: run, Takeovers: run, Rewrites: run, Postponements: run}
	}
	s.db.tenantRouting.Answered()
	s.dispatcher.batcher = newBatcher(&s.db, probe)
	return s
}

func jobClaim(id string) driver.ClaimParams {
	p := leasedClaim(id)
	p.Fingerprint, p.Input = slices.Clone(jobFingerprint), slices.Clone(jobInput)
	return p
}

func TestOnlyAClaimThatSimplyContinuesAJobTakesItOverInABatch(t *testing.T) {
	t.Parallel()
	type claim struct {
		record   []sqldriver.Value
		replies  staging
		want     []error
		requests []string
	}
	alone := []string{"no batch takeover", "take over"}
	runStagedCases(t, map[string]claim{
		"a waiting job":      {record: waitingJob, requests: []string{"batch takeover", "no take over"}},
		"a job that changed": {record: waitingJob, replies: staging{"batch takeover": {{}}}, requests: []string{"batch takeover", "take over"}},
		"a slow batch":       {record: waitingJob, replies: staging{"batch takeover": slowWrite}, want: []error{driver.ErrUnknown, context.DeadlineExceeded}},
		"a lost batch and a full disk": {
			record: waitingJob, replies: staging{"batch takeover": {{err: errShutdown}}, "take over": {{err: errDiskFull}}},
			want: []error{driver.ErrUnknown, errDiskFull},
		},
		"no input":          {record: stagedJob(stagedNow-1, nil), requests: alone},
		"a large input":     {record: stagedJob(stagedNow-1, make([]byte, maxBatchedOutcomeSize+1)), requests: alone},
		"an expired record": {record: stagedJob(stagedNow-2*stagedHour, jobInput), requests: alone},
	}, func(t *testing.T, c claim) {
		t.Helper()
		s := newJobStore(t, new(batch.Probe), c.record, c.replies)
		res, err := s.Claim(withinASecond(t), jobClaim("order"))
		lacks := func(target error) bool { return !errors.Is(err, target) }
		if granted := err == nil && res.Decision == driver.DecisionClaimed; granted != (c.want == nil) || slices.ContainsFunc(c.want, lacks) {
			t.Errorf("got %v and %v, want the errors %v", res.Decision, err, c.want)
		}
		s.wantRequests(c.requests...)
	})
}

// listJobs has Unfinished return the record under the IDs "0", "1", and so on.
func (s *stagedStore) listJobs(n int, record []sqldriver.Value) []driver.UnfinishedKey {
	s.t.Helper()
	var rows [][]sqldriver.Value
	for i := range n {
		rows = append(rows, slices.Concat(stagedValues(stagedNow-1), stubKeyed(leasedClaim(strconv.Itoa(i)).Key, record)))
	}
	s.stage(staging{"unfinished": {{row: rows[0], moreRows: rows[1:]}}})
	s.dueKeyFinder.db = &s.db
	res, err := s.Unfinished(s.t.Context(), driver.UnfinishedParams{Scope: "payments", Limit: n})
	if err != nil || len(res.Keys) != n {
		s.t.Fatalf("got %d keys and %v, want %d", len(res.Keys), err, n)
	}
	return res.Keys
}

func TestListedJobIsTakenOverWithoutReadingItAgainButDecidesNothingElse(t *testing.T) {
	t.Parallel()
	type claim struct {
		change func(*stagedStore, *driver.ClaimParams)
		want   string
	}
	runStagedCases(t, map[string]claim{
		"the listed job": {func(*stagedStore, *driver.ClaimParams) {}, "take over"},
		"a second claim": {func(s *stagedStore, p *driver.ClaimParams) { _, _ = s.Claim(s.t.Context(), *p) }, "claim"},
		"another tenant": {func(s *stagedStore, _ *driver.ClaimParams) { s.routeByTenant() }, "claim"},
		"another input":  {func(_ *stagedStore, p *driver.ClaimParams) { p.SameInput, p.Input = true, []byte("other") }, "claim"},
	}, func(t *testing.T, c claim) {
		t.Helper()
		s := newJobStore(t, nil, nil, nil)
		listed := s.listJobs(2, waitingJob)[0]
		listed.Input[0], listed.Fingerprint[len(jobFingerprint)-1] = 'x', 'x' // the caller owns them

		p := jobClaim("0")
		p.SameInput = true
		c.change(s, &p)
		before := len(s.requests())
		res, err := s.Claim(t.Context(), p)
		if sent := s.statementsSince(before); err != nil || res.Decision != driver.DecisionClaimed || !slices.Equal(sent, []string{c.want}) {
			t.Errorf("got %v and %v after %q, want a granted claim after only %q", res.Decision, err, sent, c.want)
		}
	})
}

func TestStoreRemembersOnlyAFewSmallWaitingJobs(t *testing.T) {
	t.Parallel()
	type listing struct {
		record       []sqldriver.Value
		keys, atMost int
	}
	runStagedCases(t, map[string]listing{
		"many jobs":     {waitingJob, maxListedRecords + 1, maxListedRecords},
		"a large job":   {stagedJob(stagedNow-1, make([]byte, maxBatchedOutcomeSize+1)), 1, 0},
		"a crashed job": {stagedRecord(driver.StateClaimed, 2, stagedNow-1, stagedNow), 1, 0},
	}, func(t *testing.T, c listing) {
		t.Helper()
		s := newJobStore(t, nil, nil, nil)
		s.listJobs(c.keys, c.record)
		if got := len(s.dispatcher.listed.records); got > c.atMost {
			t.Errorf("got %d records, want at most %d", got, c.atMost)
		}
	})
}

func postponement(id string) driver.PostponeParams {
	return driver.PostponeParams{Key: leasedClaim(id).Key, Fence: 5, For: time.Minute, Format: 1}
}

func TestJobsThatStartOneAtATimeAreBatchedOnlyInABacklog(t *testing.T) {
	t.Parallel()
	runStagedCases(t, map[string]bool{"a backlog": true, "a trickle": false}, func(t *testing.T, isBacklog bool) {
		t.Helper()
		s := newJobStore(t, nil, nil, nil)
		if isBacklog {
			s.listJobs(minCallersToBatch+1, waitingJob)
		}
		for range minCallersToBatch + 2 {
			s.listJobs(1, waitingJob)
			wantExactly(t, testenv.ErrorOf(s.Postpone(t.Context(), postponement("0"))))
			wantExactly(t, testenv.ErrorOf(s.Claim(t.Context(), jobClaim("0"))))
		}
		s.wantRequests(stagedOnlyIf(isBacklog, "batch postponement"), stagedOnlyIf(isBacklog, "batch takeover"))
	})
}

func TestPostponementSucceedsOnlyOnceItsBatchOrItsOwnStatementDoes(t *testing.T) {
	t.Parallel()
	type postpone struct {
		id        string
		replies   staging
		postponed bool
		want      []error
		requests  []string
	}
	runStagedCases(t, map[string]postpone{
		"in a batch":         {id: "order", postponed: true, requests: []string{"batch postponement", "no postpone"}},
		"a job that changed": {id: "order", replies: staging{"batch postponement": {{}}, "postpone": {{}}}, requests: []string{"postpone"}},
		"a slow batch":       {id: "order", replies: staging{"batch postponement": slowWrite}, want: []error{driver.ErrUnknown, context.DeadlineExceeded}},
		"an invalid key":     {want: []error{driver.ErrInvalid}, requests: []string{"no batch postponement"}},
	}, func(t *testing.T, c postpone) {
		t.Helper()
		s := newJobStore(t, new(batch.Probe), nil, c.replies)
		res, err := s.Postpone(withinASecond(t), postponement(c.id))
		if wantExactly(t, err, c.want...); res.Postponed != c.postponed {
			t.Errorf("got %t, want %t", res.Postponed, c.postponed)
		}
		s.wantRequests(c.requests...)
	})
}

func TestPostponementIsSentAloneIfTheDialectHasNoBatchForIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, SQLite, nil)
		wantExactly(t, testenv.ErrorOf(s.Postpone(t.Context(), postponement("order"))))
		s.wantRequests("postpone")
	})
}

func TestOnlyARetryOfASoundWaitingJobIsBatchedAndItIsNeverResent(t *testing.T) {
	t.Parallel()
	type retry struct {
		record  []sqldriver.Value
		change  func(*stagedStore, *driver.ResolveParams)
		replies staging

		applied  bool
		want     []error
		requests []string
	}
	alone, unbatched, unwritten := []string{"no batch rewrite", "rewrite"}, []string{"no batch read"}, []string{"no batch rewrite", "no rewrite"}
	runStagedCases(t, map[string]retry{
		"a waiting job":      {record: waitingJob, applied: true, requests: []string{"batch rewrite", "no read", "no rewrite"}},
		"a job that changed": {record: waitingJob, replies: staging{"batch rewrite": {{}}}, applied: true, requests: []string{"batch rewrite", "read", "rewrite"}},
		"a slow batch":       {record: waitingJob, replies: staging{"batch rewrite": slowWrite}, want: []error{driver.ErrUnknown, context.DeadlineExceeded}},
		"a lost batch": {
			record: waitingJob, replies: staging{"batch rewrite": {{err: errShutdown}}}, want: []error{driver.ErrUnknown}, requests: []string{"no rewrite"},
		},
		"a large job":     {record: stagedJob(stagedNow-1, make([]byte, maxBatchedOutcomeSize+1)), applied: true, requests: alone},
		"no record":       {requests: unwritten},
		"a corrupt job":   {record: withNumber(waitingJob, onLapseNumber, "9"), want: []error{driver.ErrCorrupt}, requests: unwritten},
		"another fence":   {record: waitingJob, change: func(_ *stagedStore, p *driver.ResolveParams) { p.Fence++ }, requests: unwritten},
		"another action":  {record: waitingJob, change: func(_ *stagedStore, p *driver.ResolveParams) { p.Action = driver.ResolveForget }, applied: true, requests: unbatched},
		"another state":   {record: stagedUncertain, change: func(_ *stagedStore, p *driver.ResolveParams) { p.From = 0 }, applied: true, requests: alone},
		"an invalid key":  {record: waitingJob, change: func(_ *stagedStore, p *driver.ResolveParams) { p.Key.ID = "" }, want: []error{driver.ErrInvalid}, requests: unbatched},
		"several tenants": {record: waitingJob, change: func(s *stagedStore, _ *driver.ResolveParams) { s.routeByTenant() }, applied: true, requests: unbatched},
		"no such batch":   {record: waitingJob, change: func(s *stagedStore, _ *driver.ResolveParams) { s.dispatcher.batcher.rewrites = nil }, applied: true, requests: unbatched},
		"no batch at all": {
			record: waitingJob, change: func(s *stagedStore, _ *driver.ResolveParams) { s.dispatcher.batcher.reads = nil }, applied: true, requests: alone,
		},
	}, func(t *testing.T, c retry) {
		t.Helper()
		s := newJobStore(t, new(batch.Probe), c.record, c.replies)
		p := stagedResolution(driver.ResolveNotRun)
		p.From = driver.StateReleased
		if c.change != nil {
			c.change(s, &p)
		}
		res, err := s.Resolve(withinASecond(t), p)
		if wantExactly(t, err, c.want...); res.Applied != c.applied {
			t.Errorf("got %t, want %t", res.Applied, c.applied)
		}
		s.wantRequests(c.requests...)
	})
}

func TestDeadLetterIsRequeuedByExactlyOneWrite(t *testing.T) {
	t.Parallel()
	type requeue struct {
		record   []sqldriver.Value
		input    []byte
		replies  staging
		applied  bool
		want     []error
		requests []string
	}
	large := make([]byte, maxBatchedOutcomeSize+1)
	runStagedCases(t, map[string]requeue{
		"in a batch":       {record: stagedOtherOutcome, input: jobInput, applied: true, requests: []string{"batch rewrite", "no rewrite"}},
		"alone":            {record: stagedOtherOutcome, input: large, applied: true, requests: []string{"no batch rewrite", "rewrite"}},
		"a lost reply":     {record: stagedOtherOutcome, input: large, replies: staging{"rewrite": {{err: io.EOF}, stagedWrite}}, want: []error{io.EOF}},
		"a corrupt record": {record: withNumber(stagedOtherOutcome, onLapseNumber, "9"), input: jobInput, want: []error{driver.ErrCorrupt}},
	}, func(t *testing.T, c requeue) {
		t.Helper()
		s := newJobStore(t, new(batch.Probe), c.record, c.replies)
		p := stagedResolution(driver.ResolveNotRun)
		p.From = driver.StateCompleted
		applied, err := s.requeue(t.Context(), p, c.input)
		if wantExactly(t, err, c.want...); applied != c.applied {
			t.Errorf("got %t, want %t", applied, c.applied)
		}
		s.wantRequests(c.requests...)
	})
}

// insertJobsWith makes insert the dialect's statement for many jobs.
func (s *stagedStore) insertJobsWith(insert func(table string, jobs []*dialect.BatchRequest) error) {
	s.db.dialect.Batches = func(_ *dialect.Dialect, table string) dialect.Batches {
		return dialect.Batches{Jobs: func(_ context.Context, _ sqlconn.Statements, jobs []*dialect.BatchRequest) error {
			return insert(table, jobs)
		}}
	}
	s.dispatcher.batcher = newBatcher(&s.db, nil)
}

// scheduleTogether stores jobs as idem.LaterBatch does.
func (s *stagedStore) scheduleTogether(ctx context.Context, all ...driver.ClaimParams) (map[int]driver.ClaimResult, error) {
	var jobs batch.Jobs
	for i, p := range all {
		jobs.Current = i
		testenv.Must(s.t, testenv.ErrorOf(s.Schedule(jobs.Into(ctx), p)))
	}
	return jobs.Flush(ctx)
}

func TestBatchedJobCountsAsStoredOnlyIfItIsNewOrAlreadyWaitingUnchanged(t *testing.T) {
	t.Parallel()
	type job struct {
		written bool
		record  []sqldriver.Value
		err     error
		want    driver.Decision
	}
	const attemptNumber = 6
	neverRun := func(record []sqldriver.Value) []sqldriver.Value { return withNumber(record, attemptNumber, "0") }
	runStagedCases(t, map[string]job{
		"new":           {written: true, want: driver.DecisionClaimed},
		"no result":     {},
		"the same job":  {record: neverRun(waitingJob), want: driver.DecisionClaimed},
		"in a backoff":  {record: waitingJob},
		"another input": {record: neverRun(stagedJob(stagedNow-1, []byte("other")))},
		"expired":       {record: neverRun(stagedJob(stagedNow-2*stagedHour, jobInput))},
		"finished":      {record: stagedOtherOutcome, want: driver.DecisionCompleted},
		"a failure":     {written: true, err: errStagedRequest},
	}, func(t *testing.T, c job) {
		t.Helper()
		s := newStagedStore(t, MySQL, nil)
		s.insertJobsWith(func(_ string, jobs []*dialect.BatchRequest) error {
			jobs[0].Existing = scanned(t, c.record)
			if c.written {
				jobs[0].WrittenAt = stagedNow
			}
			return c.err
		})
		results, err := s.scheduleTogether(s.joined(), jobClaim("receipt"))
		if (err != nil) != (c.err != nil) || err == nil && len(results) != 1 || results[0].Decision != c.want {
			t.Errorf("got %+v and %v, want %v and %v", results, err, c.want, c.err)
		}
	})
}

func TestManyJobsAreSentInAFewStatementsThatEachFitInAPacket(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const count = 200
		var jobs []driver.ClaimParams
		for i := range count {
			jobs = append(jobs, jobClaim(strconv.Itoa(i)))
			jobs[i].Input = bytes.Repeat([]byte("x"), maxBatchedOutcomeSize)
		}

		s := newStagedStore(t, MySQL, nil)
		var sizes []int
		sent := 0
		s.insertJobsWith(func(_ string, jobs []*dialect.BatchRequest) error {
			sizes = append(sizes, 2*len(jobs)*maxBatchedOutcomeSize) // in hexadecimal
			if sent += len(jobs); sent > count {
				return errStagedRequest
			}
			return nil
		})
		wantExactly(t, testenv.ErrorOf(s.scheduleTogether(s.joined(), jobs...)))
		if sent != count || len(sizes) > 4 || slices.Max(sizes) >= batchBytesUpperBound {
			t.Errorf("got %d jobs in statements of %v bytes", sent, sizes)
		}
	})
}

func TestBatchedJobsGoToTheTableInWhichTheTransactionClaimedItsKey(t *testing.T) {
	t.Parallel()
	runStagedCases(t, map[string]string{"the default schema": "public", "a tenant's schema": "tenant"}, func(t *testing.T, schema string) {
		t.Helper()
		claimed := []stagedReply{stagedClaimIn(schema, "{"+schema+"}")}
		s := newStagedStore(t, PostgreSQL, staging{"claim in tx": claimed, "public.claim in tx": claimed})
		var got string
		s.insertJobsWith(func(table string, _ []*dialect.BatchRequest) error {
			got = table
			return nil
		})
		wantExactly(t, testenv.ErrorOf(s.call(t.Context(), "order", func(ctx context.Context) error {
			return testenv.ErrorOf(s.scheduleTogether(ctx, jobClaim("receipt")))
		})))
		if want := schema + "." + DefaultTable; got != want {
			t.Errorf("got the table %q, want %q", got, want)
		}
	})
}

func TestJobIsStoredImmediatelyUnlessBothTheEngineAndTheDialectBatchIt(t *testing.T) {
	t.Parallel()
	runStagedCases(t, map[string]bool{"only the engine": true, "only the dialect": false}, func(t *testing.T, engineBatches bool) {
		t.Helper()
		s := newStagedStore(t, PostgreSQL, nil)
		if engineBatches {
			wantExactly(t, testenv.ErrorOf(s.scheduleTogether(s.joined(), jobClaim("receipt"))))
		} else {
			s.insertJobsWith(func(string, []*dialect.BatchRequest) error { return errStagedRequest })
			wantExactly(t, s.schedule(s.joined()))
		}
		s.wantRequests("public.schedule")
	})
}

func TestListedJobSkipsTheBatchOfNewClaims(t *testing.T) {
	t.Parallel()
	runStagedCases(t, map[string]bool{"with batches": true, "without": false}, func(t *testing.T, batches bool) {
		t.Helper()
		s := newJobStore(t, new(batch.Probe), nil, nil)
		if !batches {
			s.dispatcher.batcher = &batcher{db: &s.db}
		}
		s.listJobs(1, waitingJob)
		wantExactly(t, testenv.ErrorOf(s.Claim(t.Context(), jobClaim("0"))))
		s.wantRequests("no batch claim", stagedOnlyIf(batches, "batch takeover"), stagedOnlyIf(!batches, "take over"))
	})
}

func TestStoreRemembersNoJobThatATenantListed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newJobStore(t, nil, nil, nil)
		s.routeByTenant()
		s.listJobs(1, waitingJob)
		if got := len(s.dispatcher.listed.records); got != 0 {
			t.Errorf("got %d records, want none", got)
		}
	})
}

func retryOfWaitingJob(id string) driver.ResolveParams {
	p := stagedResolution(driver.ResolveNotRun)
	p.Key.ID, p.From = id, driver.StateReleased
	return p
}

func TestBatchingEndsAfterACrowdOfRetries(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		slow := []stagedReply{stagedAfter(time.Millisecond, stagedWrite)}
		s := newJobStore(t, nil, waitingJob, staging{
			"read": {stagedAfter(time.Millisecond, stagedRow(waitingJob))}, "rewrite": slow, "batch read": slow, "batch rewrite": slow,
		})
		var crowd sync.WaitGroup
		for i := range 4 * minCallersToBatch {
			crowd.Go(func() { wantExactly(t, testenv.ErrorOf(s.Resolve(t.Context(), retryOfWaitingJob(strconv.Itoa(i))))) })
		}
		crowd.Wait()
		s.wantRequests("batch read", "batch rewrite")
		s.settle()

		before := len(s.requests())
		wantExactly(t, testenv.ErrorOf(s.requeue(t.Context(), retryOfWaitingJob("order"), jobInput)))
		if sent := s.statementsSince(before); !slices.Equal(sent, []string{"read", "rewrite"}) {
			t.Errorf("got %q, want a lone caller to send its own statements", sent)
		}
	})
}

// The batch still owns the request, and may be writing to it.
func TestRetryThatLeavesItsBatchEarlyIgnoresWhatTheBatchRead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newJobStore(t, nil, nil, nil)
		run := func(_ context.Context, _ sqlconn.Statements, members []*dialect.BatchRequest) error {
			members[0].Existing = scanned(t, waitingJob)
			time.Sleep(2 * time.Second)
			return nil
		}
		s.db.dialect.Batches = func(*dialect.Dialect, string) dialect.Batches { return dialect.Batches{Reads: run, Rewrites: run} }
		s.dispatcher.batcher = newBatcher(&s.db, new(batch.Probe))

		p := retryOfWaitingJob("order")
		_, leave, err := s.dispatcher.resolveInBatch(withinASecond(t), &p)
		leave()
		wantExactly(t, err, context.DeadlineExceeded)
	})
}
