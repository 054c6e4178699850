// Package idemsql keeps idempotency records in a SQL database:
//
//	db, err := sql.Open("pgx", "postgres://…")
//	store, err := idemsql.Open(ctx, db)
//	orders, err := idem.New("orders", store, idem.ExactlyOnce)
//
// It works with PostgreSQL 13 (through lib/pq or pgx), MySQL 8.0, MariaDB 10.6 (both through go-sql-driver/mysql),
// SQLite 3.42 (through modernc.org/sqlite, mattn/go-sqlite3 or ncruces/go-sqlite3, which all pass the conformance
// suite), and later versions of them. The package imports none of these Go drivers. It uses the pool that you have
// opened, and never closes it.
//
// It supports all three guarantees, except ExactlyOnce on Vitess and PlanetScale. Under ExactlyOnce, the claim, the
// effect and the outcome are committed in one transaction. The function gets this transaction from its context; see [Tx],
// [InTx] and [Store.Join].
//
// docs/reference/sql.md describes the settings for each database, and docs/reference/servers.md the privileges.
// docs/reference/performance.md says how many statements a call takes.
//
// # Known limits
//
//   - While functions hold all connections of the pool, leases cannot be renewed, and calls inside transactions fail.
//     See [WithSecondPool].
//   - A connection pooler in transaction mode may need [WithoutPreparedStatements] and a setting of the Go driver.
//     docs/reference/sql.md lists them for each version of PgBouncer.
//   - On MySQL and MariaDB, a duplicate waits in the server, for up to innodb_lock_wait_timeout, if either the
//     duplicate or the original call uses [Store.Join].
//   - On MySQL and MariaDB, a statement like CREATE TABLE commits what the function has written before.
//
// SQLite allows one transaction at a time to write to a file:
//
//   - While an ExactlyOnce function runs, all other claims, renewals and completions in the file wait. So the function
//     must take less time than the shortest lease.
//   - Inside an ExactlyOnce function, AtLeastOnce and AtMostOnce calls on the same store return idem.ErrConfig, because
//     they would wait for the end of the function.
//   - While an ExactlyOnce function runs in another process, a duplicate cannot see that the key is in progress. It
//     waits for up to [BusyWait], and then returns idem.ErrStore. The same is true for two stores in one process, so use
//     one Store for each table.
//
// # Locks
//
// Under AtLeastOnce and AtMostOnce, a duplicate never waits for a lock. Under ExactlyOnce, it waits only in the cases
// above: on a server it tries the lock of its key with pg_try_advisory_xact_lock or GET_LOCK(…, 0), and on SQLite the store
// knows which keys it is running.
//
// On a server, expired records are deleted with SKIP LOCKED. If two processes change the schema, one waits for an advisory
// lock on PostgreSQL, and for GET_LOCK, for up to 60 seconds, on MySQL and MariaDB. On SQLite, deleting, changing the schema
// and the duplicate of a joined call all wait for the lock of the file.
//
// # Timeouts
//
// A call whose context ends returns at once, unless its function is still running or it has joined a transaction. The
// wait for a free connection of the pool ends only with the context, also while new connections hang.
//
// A cancelled call keeps its connection until its statement has ended or the store has stopped it. While the table is
// locked, that takes about a second, so allow for these connections in the size of the pool.
//
// The statements of an ExactlyOnce function, and of the nested calls in its transaction, have no timeout but that of
// the context. Only the statement that enqueues a job times out by itself, after a minute; on a lib/pq pool that the
// program has opened, it does so only if the call has a deadline. If a connection hangs, lib/pq keeps waiting after the
// deadline, until the store closes that connection about 8 seconds later.
//
// If the database rejects a commit, for example because of a deferred trigger, the call returns that error, and the
// function does not run again.
//
// docs/reference/store-failures.md says what each failure does to a call.
//
// # Large results
//
// If you raise idem.WithMaxResultSize, a result can be up to 1 GB on PostgreSQL. On MySQL and MariaDB, it can be almost
// as large as the server's max_allowed_packet, or half of that with [WithoutPreparedStatements]. A larger result is not
// stored: a duplicate gets idem.ErrResultOmitted. A duplicate fails as if its connection hung if the client is still
// receiving or decoding the result after the reply timeout, usually five seconds, and the server has sent all of it.
//
// # search_path on PostgreSQL
//
// A transaction may change its search_path. A call uses the table that the path selects when the call begins. If that
// path has no such table, it uses the pool's default table.
//
// A job goes into the table that the path selected when the transaction claimed its key, even if the function has
// changed the path since. In a transaction that is passed to [Store.Join], the job goes into the pool's default table.
// The exception is a pool with a hook that reads contexts, such as a tracer: unless the store has [WithPassiveHooks],
// the job then goes into the table that the current path selects.
//
// # Rare cases
//
// PostgreSQL makes a commit visible if it is cancelled while it waits for a synchronous standby. So the store does not
// cancel a write when a context ends. pgx sends a cancel request whenever it closes a busy connection, so the store
// closes none while the standby is disconnected. One risk remains. If the network delays a write for 5 seconds, the
// store closes its connection. If the standby stops responding within about a second of that, the cancel request of pgx
// can make a write visible that the standby lacks.
//
// The time that a claim waits for a lock is deducted from its lease: on PostgreSQL, where it can wait for an
// ExactlyOnce transaction with the same key; on MariaDB; and on MySQL in a batch or with --sysdate-is-now.
//
// On MySQL and MariaDB, parseTime, loc, time_zone, clientFoundRows and interpolateParams may have any value in the DSN.
// If a joined call waits for a lock and its context ends, the call returns, but the server waits until
// innodb_lock_wait_timeout.
//
// After an interrupted write, SQLite rolls the transaction back. The store replaces the commit hook of the connection,
// so that what an ExactlyOnce function writes after that is not committed. To set the hook, it must reach the Go
// driver's connection. So a wrapper of that driver, for example for tracing, must keep the connection in a field, or
// return it from a method Raw or Unwrap. Otherwise [Store.Verify] warns, and each ExactlyOnce call creates temporary
// triggers on all tables instead, which takes milliseconds. Triggers cannot protect virtual tables: if the database has
// one, and SQLite rolls the transaction back by itself, the outcome is unknown.
package idemsql

// The files of this package belong to the API or to the protocol:
//
//   - The API: store.go, options.go, tx.go, native.go, migrate.go, verify.go, dialects.go, dsn.go and deprecated.go.
//   - A claim and its end: claim.go, replaystreak.go, localclaims.go, complete.go, lease.go and confirm.go.
//   - Transactions: transact.go, owntx.go, commit.go, pipeline.go, join.go, txcontext.go, searchpath.go, escaped.go and
//     starvation.go.
//   - The other methods of a driver: inspect.go, list.go, resolve.go, steps.go, resume.go, schedule.go, purge.go, sweep.go,
//     sweepstate.go, erase.go and firstformat.go.
//   - Sending a statement: executor.go, keys.go, sender.go, prepare.go, pool.go, retry.go, writerlock.go, errors.go, batch.go
//     and batchconn.go.
//
// The SQL of each database is below internal/dialect.
