package idemsql

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row/param"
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

	maxBatched   = 4 << 10 // the largest outcome or input in a batch, in bytes
	largestBatch = 1 << 20 // more than the bytes of any batch
)

type batcher = batch.Batcher[*dialect.Member]

func (s *Store) batchLimits() batch.Limits {
	if s.dialect.SingleWriter {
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
	if s.dialect.SingleWriter {
		s.claims = batch.New(limits, s.commitTogether)
		s.completions = s.claims
	} else {
		claims, completions := s.dialect.Batches(s.dialect, s.config.table)
		s.claims = batch.New(limits, s.onConn(claims))
		s.completions = batch.New(limits, s.onConn(completions))
	}
	s.claims.Log = s.log
	s.completions.Log = s.log
}

// mayShare reports whether m may join a batch of b, which may be nil.
func (s *Store) mayShare(ctx context.Context, b *batcher, m *dialect.Member) bool {
	outcome, _ := m.Args[param.Outcome].([]byte)
	return b != nil && s.place.Fixed() && len(outcome) <= maxBatched && transactionIn(ctx, openKey{}) == nil && b.Accepts(ctx)
}

// errorOfMember returns the error of a member that was sent alone, which may be nil. If its batch may have been committed,
// the error must not promise that nothing has changed.
func (s *Store) errorOfMember(m *dialect.Member, err error) error {
	if m.Unsure && (s.is(err, failure.Full) || errors.Is(err, driver.ErrBusy)) {
		return fmt.Errorf("%w: %w", driver.ErrUnknown, err)
	}
	return err
}

// onConn waits for a connection before it takes the members, so that a call that ends meanwhile changes nothing.
func (s *Store) onConn(run dialect.Batch) batch.Send[*dialect.Member] {
	return func(ctx context.Context, take func() []*dialect.Member) {
		c, err := s.takeBatchConn(ctx)
		if err != nil {
			return
		}
		members := take()
		defer endBatch(&members, func(panicked bool) { s.releaseBatchConn(c, panicked || err != nil || ctx.Err() != nil) })

		if len(members) == 0 {
			return
		}
		slices.SortFunc(members, func(a, b *dialect.Member) int { return dialect.ByKey(a, b.Key) }) // prevents deadlocks
		members = slices.CompactFunc(members, func(a, b *dialect.Member) bool { return a.Key == b.Key })

		if err = run(ctx, c.Statements(true), members); err != nil {
			discardAnswers(members, !s.is(err, failure.Refused))
			return
		}
		s.keepAnswers(members)
	}
}

// endBatch is deferred, and calls release. After a panic, for example of a tracer, it also discards the answers.
func endBatch(members *[]*dialect.Member, release func(panicked bool)) {
	cause := recover()
	release(cause != nil)
	if cause != nil {
		discardAnswers(*members, true)
		panic(cause)
	}
}

// keepAnswers is called after the commit. It drops the records whose outcomes were cut off.
func (s *Store) keepAnswers(members []*dialect.Member) {
	answered := 0
	for _, m := range members {
		if m.Existing != nil && len(m.Existing.Outcome) > dialect.MaxBatchedReplay {
			m.Existing = nil
		}
		if m.Answered() {
			answered++
		}
	}
	s.probe.Answered(answered)
}

// discardAnswers is called after an error, because rows arrive before their commit.
func discardAnswers(members []*dialect.Member, unsure bool) {
	for _, m := range members {
		m.At = 0
		m.Existing = nil
		m.Unsure = unsure
	}
}

// commitTogether runs the members in one transaction, so that SQLite waits for the disk only once.
func (s *Store) commitTogether(ctx context.Context, take func() []*dialect.Member) {
	if s.lockWriter(ctx) != nil {
		return
	}
	defer s.unlockWriter()
	if s.prepareInside(ctx, &s.pool) != nil {
		return
	}
	conn, err := s.db.Connx(ctx)
	if err != nil {
		return
	}
	var members []*dialect.Member
	defer endBatch(&members, func(panicked bool) {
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

	in := executor{Store: s, tx: sqlconn.StandardTx{Tx: tx}}
	members = take()
	for _, m := range members {
		id := m.Statement
		if id == stmt.Claim {
			id = stmt.ClaimInside
		}
		if m.At, _, err = in.write(ctx, id, m.Args); err != nil {
			_ = tx.Rollback()
			discardAnswers(members, false)
			return
		}
	}
	if err := tx.Commit(); err != nil {
		_, _ = conn.ExecContext(ctx, "ROLLBACK") // a refused COMMIT leaves the transaction open
		discardAnswers(members, !s.is(err, failure.Refused))
		return
	}
	s.keepAnswers(members)
}
