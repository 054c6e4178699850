package mysql

import (
	"strings"
	"testing"
)

func TestSemisynchronousReplicationThatCanLoseWritesIsReported(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		prefix, waitPoint, timeout string
		replicas                   int
		want                       string
	}{
		{"source", "AFTER_SYNC", "4294967295", 1, ""},
		{"source", "AFTER_SYNC", "", 1, ""},
		{"source", "AFTER_SYNC", "10000", 1, "rpl_semi_sync_source_timeout=10000"},
		{"master", "AFTER_COMMIT", "4294967295", 1, "rpl_semi_sync_master_wait_point"},
		{"master", "AFTER_SYNC", "4294967295", 2, "only some replicas"},
		{"other", "", "", 1, "asynchronous replica"},
	} {
		prefix := "rpl_semi_sync_" + row.prefix + "_"
		variables := map[string]string{prefix + "enabled": "ON", prefix + "wait_point": row.waitPoint, prefix + "timeout": row.timeout}
		got := strings.Join(semisynchronousRisks(variables, row.replicas), " ")
		if !strings.Contains(got, row.want) || row.want == "" && got != "" {
			t.Errorf("%+v: got %q", row, got)
		}
	}
}
