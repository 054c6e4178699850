package benchmarks_test

import (
	"crypto/rand"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

// BenchmarkRecordSize reports by how much a first call grows the table and its indexes on
// PostgreSQL. The keys are random, as those of clients are.
func BenchmarkRecordSize(b *testing.B) {
	db := openServer(b, "pgx", testenv.Backend(b, testenv.Postgres))
	size := func() float64 {
		var bytes float64
		testenv.Must(b, db.GetContext(b.Context(), &bytes, "SELECT pg_total_relation_size($1::text)", db.table))
		return bytes
	}

	before := size()
	for b.Loop() {
		_, err := idem.Execute(b.Context(), rand.Text(), charge, idem.On(db.lease))
		testenv.Must(b, err)
	}
	b.ReportMetric((size()-before)/float64(b.N), "bytes/record")
}
