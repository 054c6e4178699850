package tests_test

import (
	"testing"

	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row/param"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
)

func TestSearchForFailedJobsLeavesOutPlainValuesAndOtherScopes(t *testing.T) {
	t.Parallel()
	onDialectTables(t, func(t *testing.T, d *dialectTable) {
		t.Helper()
		failure := envelope.AppendHeader(nil, envelope.Failure, "", "", "declined")
		row := func(scope, id string, outcome any) columnValues {
			return d.heldRow().at(scope, id).with(columnValues{"owner": ownerPrefix + id, "outcome": outcome})
		}
		d.replaceRows(
			row("call", "of a call", failure),
			row("job", "encrypted", envelope.AppendTransformed(nil, []string{"aead"})),
			row("job", "failure", failure),
			row("job", "kept input", envelope.AppendHeader(nil, envelope.Value, "", "note", "")),
			row("job", "nothing", nil),
			row("job", "result", envelope.AppendHeader(nil, envelope.Value, "json", "int", "")),
		)
		args := argumentValues{param.Wanted: []byte("ob"), param.EndScope: []byte("z"), param.EndID: []byte("z")}
		for name, id := range map[string]stmt.ID{"ListFailedJobs": stmt.ListFailedJobs, "ScanFailedJobs": stmt.ScanFailedJobs} {
			d.wantFound(name, id, "0", args, "encrypted", "failure", "kept input", "nothing")
		}
	})
}
