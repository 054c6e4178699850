package postgres

import (
	sqldriver "database/sql/driver"
	"errors"
	"testing"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/internal/testenv/fakes/scriptdb"
)

func TestBatchOfJobsReadsOnlyARecordThatItCouldNotInsert(t *testing.T) {
	t.Parallel()
	const insert, now = "DO NOTHING", int64(1_700_000_000_000_000)
	read := Dialect.Compile(batchInspectSQL, "records").SQL
	result := func(status int64) scriptdb.Reply {
		return scriptdb.Rows([]sqldriver.Value{1, status, "", []byte{}, nil, nil, nil})
	}
	for name, c := range map[string]struct {
		script         scriptdb.Script // any other statement fails
		written, found bool
		err            error
	}{
		"a new job":        {script: scriptdb.Script{insert: result(now)}, written: true},
		"an existing job":  {script: scriptdb.Script{insert: {}, read: result(stmt.RecordExists)}, found: true},
		"the insert fails": {script: scriptdb.Script{insert: {Err: errRejected}, read: result(stmt.RecordExists)}, err: errRejected},
	} {
		job := &dialect.BatchRequest{Args: row.KeyArgs(driver.Key{Scope: "emails", ID: "a"})}
		err := newBatches(&Dialect, "records").Jobs(t.Context(), borrow(t, scriptdb.Open(t, c.script)).Statements(false), []*dialect.BatchRequest{job})
		if !errors.Is(err, c.err) || (job.WrittenAt != 0) != c.written || (job.Existing != nil) != c.found {
			t.Errorf("%s: got %v, with the time %d and the record %v", name, err, job.WrittenAt, job.Existing)
		}
	}
}
