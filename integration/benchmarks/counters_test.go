package benchmarks_test

import (
	"testing"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/internal/testenv"
)

// pagesRead returns how many pages the server has read so far, from its cache or the disk.
// PostgreSQL counts those of the table and its indexes, and needs version 15. MySQL and MariaDB
// count all, so nothing else may use them.
func (db *serverDB) pagesRead(b *testing.B) (n float64) {
	b.Helper()
	if db.DriverName() == "mysql" {
		var name string
		testenv.Must(b, db.QueryRowContext(b.Context(), "SHOW GLOBAL STATUS LIKE 'Innodb_buffer_pool_read_requests'").Scan(&name, &n))
		return n
	}

	// Each session has to report its counts, so all connections are taken at once.
	var conns []*sqlx.Conn
	for range db.Stats().OpenConnections {
		conn, err := db.Connx(b.Context())
		testenv.Must(b, err)
		conns = append(conns, conn)
		_, err = conn.ExecContext(b.Context(), "SELECT pg_stat_force_next_flush()")
		testenv.Must(b, err)
	}
	for _, conn := range conns {
		testenv.Must(b, conn.Close())
	}
	testenv.Must(b, db.GetContext(b.Context(), &n,
		"SELECT heap_blks_read + heap_blks_hit + idx_blks_read + idx_blks_hit FROM pg_statio_user_tables WHERE relname = $1", db.table))
	return n
}

// logWritten returns the bytes of WAL or binary log that the whole server has written so far.
func (db *serverDB) logWritten(b *testing.B) (n float64) {
	b.Helper()
	if db.DriverName() != "mysql" {
		testenv.Must(b, db.GetContext(b.Context(), &n, "SELECT pg_current_wal_insert_lsn() - '0/0'"))
		return n
	}

	var files []struct {
		Size float64 `db:"File_size"`
	}
	testenv.Must(b, db.Unsafe().SelectContext(b.Context(), &files, "SHOW BINARY LOGS"))
	for _, f := range files {
		n += f.Size
	}
	return n
}
