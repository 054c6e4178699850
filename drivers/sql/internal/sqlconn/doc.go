// Package sqlconn lends the connections of a pool to a SQL store, and closes those that are dead. It is the only code that knows
// how a client sends a statement, and what to do if no reply arrives.
//
// A store borrows a [Conn] from a [Pool], sends requests on it, and releases it. A request hangs for one of two reasons: its
// connection is dead, or the server is slow, full, or waits for a lock or a standby. A timeout cannot tell them apart, so a
// connection is closed only after a session check, which lists what the server is running. watchdog.go has the rules, and
// sessioncheck.go queries the server.
//
// # The session check
//
// The check uses a connection of the pool. If the pool is full or gives no answer within a second, it opens one
// connection beyond the pool's limit. If the server refuses that connection, the next check follows after 5 seconds.
//
// On PostgreSQL, nothing is closed while a transaction of another database user has used idem's table, and is writing
// or waiting for a lock. It could be the store's own request, sent as the former user before the credentials were
// rotated. A backup such as pg_dump only reads, so it does not keep a connection open.
//
// A statement in an ExactlyOnce transaction commits nothing. So if its context is cancelled, it is cancelled as soon as
// the server responds at all, even if only to refuse a login.
//
// Behind PgBouncer, the check gets no answer if all server connections wait for a lock, or belong to transactions whose
// clients hang. Cancelled ExactlyOnce calls then free their connections within 30 seconds. Other cancelled calls keep
// theirs until the lock is released.
//
// A proxy such as ProxySQL assigns its own connection IDs. The tests use a mock that does the same.
//
// # A former primary that still runs
//
// With pgx, a write can be lost if a standby is promoted before the former primary is fenced:
//
//  1. The former primary has lost its synchronous standby, so a commit on it waits.
//  2. If the pool has no working idle connection to the former primary, the session check reaches the new one, which is
//     running no such query.
//  3. So the connection is closed, and pgx sends a cancel request, as it does for each connection that it closes.
//     lib/pq sends none.
//  4. That ends the wait, and the commit becomes visible on the former primary, although the new one lacks it.
//  5. A retry that still reaches the former primary succeeds, and that success is lost.
package sqlconn
