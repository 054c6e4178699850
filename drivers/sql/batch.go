package idemsql

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/idem-go/idem/driver"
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
)

// request is a statement that may join a batch.
type request struct {
	id   statementID // stClaim, stComplete or stRead
	key  driver.Key
	args *args

	at       int64   // the time of the committed write; 0: none
	existing *record // what a claim has found
	ran      bool    // the shared statement succeeded
	unsure   bool    // the batch failed, but may have been committed
}

type batcher = batch.Batcher[*request]

// startBatches sets the batchers that the database supports.
func (s *Store) startBatches(limits batch.Limits) {
	if s.config.unbatched || s.catchUp != nil {
		return
	}
	switch s.dialect {
	case &sqlite:
		s.claims = batch.New(batch.Limits{Lanes: min(limits.Lanes, 1)}, s.commitTogether)
		s.completions = s.claims
	case &postgres:
		s.claims = batch.New(limits, s.onConn(s.withArrays(postgresClaims)))
		s.completions = batch.New(limits, s.onConn(s.withArrays(postgresCompletions)))
	case &mariadb:
		s.claims = batch.New(limits, s.onConn(s.withList(mariadbClaims)))
	case &mysql:
		s.lookUps = batch.New(limits, s.onConn(s.withList(mysqlReads)))
	}
}

// share offers r to b, which may be nil, and then calls finish to do what no batch has done.
func (s *Store) share(ctx context.Context, b *batcher, r *request, finish func() error) error {
	outcome, _ := r.args[pOutcome].([]byte)
	if b == nil || len(outcome) > min(maxBatched, s.maxOutcome) || transactionIn(ctx, openKey{}) != nil {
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

// sharedStatement runs one statement for requests with distinct keys, sorted by byKey.
type sharedStatement func(ctx context.Context, conn *sql.Conn, requests []*request) error

// onConn waits for a connection before it takes the requests, so that a call that ends meanwhile changes nothing.
func (s *Store) onConn(run sharedStatement) batch.Send[*request] {
	return func(ctx context.Context, take func() []*request) {
		conn, err := s.db.Conn(ctx)
		if err != nil {
			return
		}
		defer conn.Close()

		requests := take()
		if len(requests) == 0 {
			return
		}
		slices.SortFunc(requests, func(a, b *request) int { return byKey(a, b.key) }) // prevents deadlocks
		requests = slices.CompactFunc(requests, func(a, b *request) bool { return a.key == b.key })

		if err := run(ctx, conn, requests); err != nil {
			discardAnswers(requests, !s.is(err, failure.Refused))
			return
		}
		for _, r := range requests {
			r.ran = true
		}
	}
}

func byKey(r *request, k driver.Key) int {
	return cmp.Or(cmp.Compare(r.key.Scope, k.Scope), cmp.Compare(r.key.ID, k.ID))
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
	defer conn.Close()

	ctx = context.WithoutCancel(ctx) // an interruption would end the transaction
	tx, err := conn.BeginTxx(ctx, nil)
	if err != nil {
		return
	}

	in := session{Store: s, tx: standardTx{tx}}
	requests := take()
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
	}
}
