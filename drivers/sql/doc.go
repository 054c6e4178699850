// Package idemsql keeps idempotency records in a SQL database:
//
//	db, err := sql.Open("pgx", "postgres://…")
//	store, err := idemsql.Open(ctx, db)
//	orders, err := idem.New("orders", store, idem.ExactlyOnce)
//
// It works with PostgreSQL 13 (through lib/pq or pgx), MySQL 8.0, MariaDB 10.6 (both through
// go-sql-driver/mysql), SQLite 3.42 (through modernc.org/sqlite), and later versions of them.
// The package imports none of these Go drivers. It uses the pool that you have opened, and
// never closes it.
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
package idemsql
