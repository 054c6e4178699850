package idemsql

import (
	"context"
	"errors"
	"fmt"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/batch"
	"github.com/idem-go/idem/internal/driverkit/nativesql"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/failure"
)

// Open returns a ready-to-use store. It calls [New] and then [Store.Migrate] to create or update
// the tables, and checks the schema and the settings that every operation needs.
//
// To check the settings that your guarantee needs, call [idem.Operation.Verify]. If your program
// must not change the schema, use [New] instead.
//
// [idem.Operation.Verify]: https://pkg.go.dev/github.com/idem-go/idem#Operation.Verify
func Open[T DB](ctx context.Context, db T, opts ...Option) (*Store, error) {
	s, err := New(ctx, db, opts...)
	if err != nil {
		return nil, err
	}
	if err := s.Migrate(ctx); err != nil {
		return nil, err
	}
	// The store doesn't know which guarantees it will serve, or whether a tool will only read it.
	// idem.Operation.Verify checks the rest.
	if _, err := s.Verify(ctx, driver.VerifyParams{}); err != nil {
		return nil, err
	}
	return s, nil
}

// New returns a store that uses the given pool, which you should close after the last call. It
// queries the server's version and returns an error wrapping [driver.ErrUnfit] if the database
// isn't supported. The tables must exist before you use the store (see [Store.Migrate]).
//
// On MySQL and MariaDB, the DSN may use any value for parseTime, loc, time_zone, clientFoundRows,
// and interpolateParams. On SQLite, see [Store.Verify] if you wrap the Go driver, for example for
// tracing.
func New[T DB](ctx context.Context, db T, opts ...Option) (*Store, error) {
	pooled := toSqlxDB(db)
	if pooled == nil || pooled.DB == nil {
		return nil, errors.New("idemsql: pool must not be nil; open one with sql.Open")
	}
	c, err := configure(opts)
	if err != nil {
		return nil, err
	}
	d, err := detectDialect(ctx, pooled)
	if err != nil {
		return nil, fmt.Errorf("idemsql: connect: %w", err)
	}
	if pooled.DriverName() == "" {
		// sqlx picks the placeholder style for named queries from the driver name.
		pooled = sqlx.NewDb(pooled.DB, d.Name)
	}
	if c.secondDB != nil && c.secondDB.DriverName() == "" {
		// Functions can receive the second pool's transactions too, so it needs the same
		// placeholders and field mapping.
		second := *pooled
		second.DB = c.secondDB.DB
		c.secondDB = &second
	}
	if c.nativePool != nil && d.Native == nil {
		return nil, fmt.Errorf("idempgx: the store requires PostgreSQL, but the database is %s", d.Title)
	}
	if err := c.checkIsolationSupported(d); err != nil {
		return nil, err
	}
	if err := c.checkSchemaSupported(d); err != nil {
		return nil, err
	}
	c.isPgx = failure.DeclaredIn(pooled.Driver(), "github.com/jackc/pgx")

	s := new(Store)
	if err := s.db.connect(ctx, pooled, d, c); err != nil {
		return nil, fmt.Errorf("idemsql: connect: %w", err)
	}
	t := traits.Traits{
		LimitsRequests: true, FiltersLists: true, FiltersFailedJobs: true, FiltersUnfinished: true,
		ScopesToResume: s.scopesToResume, Requeue: s.requeue, WhyNoExactlyOnce: d.WhyNoExactlyOnce,
		TenantRouting: s.db.tenantRouting, Log: s.db.log, MaxOutcome: s.db.maxOutcome,
	}
	t.FirstFormat = firstFormatDetector{migrator: &s.migrator}
	t.SharedPoll = &traits.SharedPoll{Store: s, IdleScopes: s.idleScopes}
	t.JoinsOtherPool = &s.db.joinsOtherPool
	t.JobSlots = s.db.sharedJobSlots()
	if d.WhyNoExactlyOnce == "" {
		t.CommitMarks = commitMarks{db: &s.db}
	}
	t.ExpectCrowd = func() { s.dispatcher.batcher.expectCrowd() }
	t.BatchesRetries = func() bool { return s.dispatcher.batcher.rewrites != nil && s.db.tenantRouting.Fixed() }
	t.BatchesStartOfJob = func(inputSize int) bool { return s.dispatcher.batcher.batchesStartOfJob(inputSize) }
	s.traitsHolder = traits.NewHolder(t)
	s.nativeHolder = nativesql.NewHolder(s.joinTx)
	s.migrator = migrator{db: &s.db}
	// It's safe to ignore a failure here, because firstFormatDetector tries again when it needs to know.
	_ = s.migrator.detectFirstFormat(ctx)
	s.dueKeyFinder = dueKeyFinder{db: &s.db}
	s.sweeper = sweeper{db: &s.db}
	s.transactor = transactor{db: &s.db, sweeper: &s.sweeper}
	s.dispatcher = dispatcher{db: &s.db, batcher: newBatcher(&s.db, batch.ProbeIn(ctx)), localClaims: &s.transactor.localClaims}
	return s, nil
}
