// Package sqlconn lends the connections of a pool to a SQL store, and closes those that are dead. It is the only code that knows
// how a client sends a statement, and what to do if no reply arrives.
//
// A store borrows a [Conn] from a [Pool], sends requests on it, and releases it. A request hangs for one of two reasons: its
// connection is dead, or the server is slow, full, or waits for a lock or a standby. A timeout cannot tell them apart, so a
// connection is closed only after a session check, which lists what the server is running. watchdog.go has the rules, and
// sessioncheck.go queries the server.
package sqlconn
