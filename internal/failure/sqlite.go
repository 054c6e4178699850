package failure

// SQLiteClient is the SQLite client's import path.
const SQLiteClient = "modernc.org/sqlite"

// SQLite classifies a SQLite error. It checks which package the error comes from, because the
// application's own errors may have a Code method too.
func SQLite(err error) Kind {
	kind, _ := findInChain(err, func(err error) (Kind, bool) {
		if DeclaredIn(err, "github.com/mattn/go-sqlite3") {
			return sqliteCodeKind(intAtPaths(err, "Code")), true
		}
		e, ok := err.(interface{ Code() int })
		if !ok || !DeclaredIn(err, SQLiteClient) {
			return Other, false
		}
		return sqliteCodeKind(e.Code()), true
	})
	return kind
}

// sqliteCodeKind classifies a result code (https://www.sqlite.org/rescode.html). An extended code's
// low byte is its primary code.
func sqliteCodeKind(code int) Kind {
	switch code & 0xff {
	case 5, 6: // BUSY, LOCKED
		return Refused
	case 13: // FULL
		return Full
	case 18: // TOOBIG
		return TooLarge
	case 19: // CONSTRAINT
		return Constraint
	case 3, 4, 7, 8, 9, 10, 11, 14, 15, 17, 22, 23, 26:
		// PERM, ABORT, NOMEM, READONLY, INTERRUPT, IOERR, CORRUPT, CANTOPEN, PROTOCOL, SCHEMA,
		// NOLFS, AUTH, NOTADB
		return Unavailable
	case 1, 2, 12, 20, 21, 25: // ERROR, INTERNAL, NOTFOUND, MISMATCH, MISUSE, RANGE
		return Wrong
	}
	return Other
}
