// Package sqlconn lends the connections of a pool to a SQL store, and closes those that are dead. It is the only code
// that knows how a client sends a statement, and what to do if no reply arrives.
//
// A store borrows a [Conn] from a [Pool], sends requests on it, and releases it. A silent request has one of two causes:
// its connection is dead, or the server is slow, full, or waits for a lock or a standby. Time cannot tell them apart, so
// only the answer of the server closes a connection. watchdog.go has the rules, and question.go asks the server.
package sqlconn
