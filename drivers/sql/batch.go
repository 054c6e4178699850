package idemsql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/batch"
	"github.com/idem-go/idem/internal/failure"
)

// Batches handle only the common cases: a claim that creates or finds a record, and a completion that succeeds. In any
// other case, and after any error, each member sends its own statements. That is safe even if the batch was committed,
// because claims and completions recognise their token.

const (
	lanes      = 2 // for claims, and as many for completions
	fewCallers = 32
	maxBatched = 4 << 10 // the largest outcome or input in a batch, in bytes

	maxBatchedReplay = 64 << 10 // the largest outcome or input that a batch returns, in bytes
	largestBatch     = 1 << 20  // more than the bytes of any batch
)

// request is a statement that may join a batch.
type request struct {
	id   statementID // stClaim or stComplete
	key  driver.Key
	args *args

	at       int64   // the time of the committed write; 0: none
	existing *record // what a claim has found
	unsure   bool    // the batch failed, but may have been committed
}

func (r *request) answered() bool { return r.at != 0 || r.existing != nil }

type batcher = batch.Batcher[*request]

func (s *Store) batchLimits() batch.Limits {
	if s.dialect.singleWriter {
		return batch.Limits{Lanes: 1, Few: 1}
	}
	return batch.Limits{Lanes: lanes, Few: fewCallers}
}

// startBatches sets the batchers that the database supports.
func (s *Store) startBatches(limits batch.Limits) {
	if s.config.unbatched || s.catchUp != nil || s.maxOutcome < largestBatch {
		return
	}

	s.spareConns = make(chan *batchConn)
	switch s.dialect {
	case &sqlite:
		s.claims = batch.New(limits, s.commitTogether)
		s.completions = s.claims
	case &postgres:
		s.claims = batch.New(limits, s.onConn(s.withArrays(postgresClaims)))
		s.completions = batch.New(limits, s.onConn(s.withArrays(postgresCompletions)))
	case &mariadb:
		s.claims = batch.New(limits, s.onConn(s.insertReturning()))
		s.completions = batch.New(limits, s.onConn(s.updateAndCount(mariadbCompletions)))
	case &mysql:
		s.claims = batch.New(limits, s.onConn(s.readThenInsert()))
		s.completions = batch.New(limits, s.onConn(s.updateAndCount(mysqlCompletions)))
	}
	s.claims.Log = s.log
	s.completions.Log = s.log
}

// share offers r to b, which may be nil, and then calls finish to do what no batch has done.
func (s *Store) share(ctx context.Context, b *batcher, r *request, finish func() error) error {
	outcome, _ := r.args[pOutcome].([]byte)
	if b == nil || !s.place.Fixed() || len(outcome) > maxBatched || transactionIn(ctx, openKey{}) != nil {
		return finish()
	}

	var err error
	if ended := b.Do(ctx, r, func() { err = finish() }); ended != nil {
		return fmt.Errorf("%w: %w", driver.ErrUnknown, ended)
	}
	if r.unsure && (s.is(err, failure.Full) || errors.Is(err, driver.ErrBusy)) {
		return fmt.Errorf("%w: %w", driver.ErrUnknown, err)
	}
	return err
}

// sharedStatement answers requests with distinct keys, sorted by byKey.
type sharedStatement func(ctx context.Context, c *batchConn, requests []*request) error

// onConn waits for a connection before it takes the requests, so that a call that ends meanwhile changes nothing.
func (s *Store) onConn(run sharedStatement) batch.Send[*request] {
	return func(ctx context.Context, take func() []*request) {
		c, err := s.takeBatchConn(ctx)
		if err != nil {
			return
		}
		requests := take()
		defer endBatch(&requests, func(panicked bool) { s.releaseBatchConn(c, panicked || err != nil || ctx.Err() != nil) })

		if len(requests) == 0 {
			return
		}
		slices.SortFunc(requests, func(a, b *request) int { return byKey(a, b.key) }) // prevents deadlocks
		requests = slices.CompactFunc(requests, func(a, b *request) bool { return a.key == b.key })

		if err = run(ctx, c, requests); err != nil {
			discardAnswers(requests, !s.is(err, failure.Refused))
			return
		}
		s.keepAnswers(requests)
	}
}

// endBatch is deferred, and calls release. After a panic, for example of a tracer, it also discards the answers.
func endBatch(requests *[]*request, release func(panicked bool)) {
	cause := recover()
	release(cause != nil)
	if cause != nil {
		discardAnswers(*requests, true)
		panic(cause)
	}
}

// queryAnswers runs a statement whose rows have the place of a member, counted from 1, then the time of its write or
// recordExists, and then a record.
func (s *Store) queryAnswers(ctx context.Context, c *batchConn, text string, values []any, requests []*request) error {
	var place, at int64
	row := record{unit: s.dialect.unit}
	columns := append([]any{&place, &at}, row.columns()...)
	return c.Statements(true).Query(ctx, text, values, func(scan func(...any) error) error {
		if err := scan(columns...); err != nil {
			return err
		}
		r := requests[place-1]
		r.at = at
		if at == recordExists {
			found := row
			r.existing = &found
		}
		return nil
	})
}

func byKey(r *request, k driver.Key) int {
	return cmp.Or(cmp.Compare(r.key.Scope, k.Scope), cmp.Compare(r.key.ID, k.ID))
}

// keepAnswers is called after the commit. It drops the records whose outcomes were cut off.
func (s *Store) keepAnswers(requests []*request) {
	answered := 0
	for _, r := range requests {
		if r.existing != nil && len(r.existing.outcome) > maxBatchedReplay {
			r.existing = nil
		}
		if r.answered() {
			answered++
		}
	}
	s.probe.Answered(answered)
}

// discardAnswers is called after an error, because rows arrive before their commit.
func discardAnswers(requests []*request, unsure bool) {
	for _, r := range requests {
		r.at = 0
		r.existing = nil
		r.unsure = unsure
	}
}

// commitTogether runs the requests in one transaction, so that SQLite waits for the disk only once.
func (s *Store) commitTogether(ctx context.Context, take func() []*request) {
	if s.enter(ctx) != nil {
		return
	}
	defer s.leave()
	if s.prepareInside(ctx, &s.pool) != nil {
		return
	}
	conn, err := s.db.Connx(ctx)
	if err != nil {
		return
	}
	var requests []*request
	defer endBatch(&requests, func(panicked bool) {
		if panicked {
			sqlconn.CloseAfterPanic(conn.Conn)
			return
		}
		_ = conn.Close()
	})

	ctx = context.WithoutCancel(ctx) // an interruption would end the transaction
	tx, err := conn.BeginTxx(ctx, nil)
	if err != nil {
		return
	}

	in := session{Store: s, tx: sqlconn.StandardTx{Tx: tx}}
	requests = take()
	for _, r := range requests {
		id := r.id
		if id == stClaim {
			id = stClaimInside
		}
		if r.at, _, err = in.write(ctx, id, r.args); err != nil {
			_ = tx.Rollback()
			discardAnswers(requests, false)
			return
		}
	}
	if err := tx.Commit(); err != nil {
		_, _ = conn.ExecContext(ctx, "ROLLBACK") // a refused COMMIT leaves the transaction open
		discardAnswers(requests, !s.is(err, failure.Refused))
		return
	}
	s.keepAnswers(requests)
}
