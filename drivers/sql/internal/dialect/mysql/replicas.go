package mysql

import (
	"context"
	"database/sql"
	"strconv"
	"strings"

	"github.com/idem-go/idem/drivers/sql/internal/dialect"
)

// checkReplicas warns about replicas that could be missing acknowledged writes after a failover.
func checkReplicas(ctx context.Context, v *dialect.Verification, variables map[string]string) {
	replicas := countReplicas(ctx, v.Conn)
	v.Warnings = append(v.Warnings, semisynchronousRisks(variables, replicas)...)
}

// semisynchronousRisks lists the ways that these replication settings can lose a write
// (https://dev.mysql.com/doc/refman/8.4/en/replication-semisync.html).
func semisynchronousRisks(variables map[string]string, replicas int) (warnings []string) {
	prefix, count := "rpl_semi_sync_source_", "wait_for_replica_count"
	if variables[prefix+"enabled"] != variableOn {
		prefix, count = "rpl_semi_sync_master_", "wait_for_slave_count"
	}
	if variables[prefix+"enabled"] != variableOn {
		if replicas > 0 {
			warnings = append(warnings, dialect.AsynchronousReplica+"use semisynchronous replication")
		}
		return warnings
	}

	if variables[prefix+"wait_point"] == "AFTER_COMMIT" {
		warnings = append(warnings, "with "+prefix+"wait_point=AFTER_COMMIT, other calls can read an outcome before a replica has it; "+
			"set it to AFTER_SYNC")
	}
	const day = 24 * 60 * 60 * 1000 // in ms
	if ms, err := strconv.ParseUint(variables[prefix+"timeout"], 10, 64); err == nil && ms < day {
		warnings = append(warnings, "with "+prefix+"timeout="+variables[prefix+"timeout"]+", "+
			"the server acknowledges unreplicated writes after that many milliseconds, so a failover can make functions run twice; set it to 4294967295")
	}
	if needed, _ := strconv.Atoi(variables[prefix+count]); replicas > max(needed, 1) { // MariaDB waits for one
		warnings = append(warnings, "commits wait for only some replicas, so promoting one that lags can make functions run twice; "+
			"configure failover to choose the most up-to-date replica")
	}
	return warnings
}

// countReplicas counts the connected replicas. It finds none unless the user has the PROCESS
// privilege.
func countReplicas(ctx context.Context, conn *sql.Conn) (replicas int) {
	processes, _ := listProcesses(ctx, conn) // some servers hide the list
	for _, p := range processes {
		if strings.HasPrefix(p.command, "Binlog Dump") {
			replicas++
		}
	}
	return replicas
}
