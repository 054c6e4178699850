package idemsql

import (
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
)

const asynchronous = "The server has an asynchronous replica. If that is promoted, the latest claims and outcomes may be lost, " +
	"and their functions run again. "

// postgresStandbys warns of standbys that can lack acknowledged writes, and of those that are missing. Only a member of
// pg_monitor sees which standbys are synchronous, so postgresStandbys works that out from their names.
func (v *verification) postgresStandbys(ctx context.Context) error {
	var setting, commit string
	err := v.conn.QueryRowContext(ctx,
		`SELECT current_setting('synchronous_standby_names'), current_setting('synchronous_commit')`).Scan(&setting, &commit)
	if err != nil {
		return err
	}
	var wanted synchronousStandbys
	if commit != "local" && commit != "off" {
		wanted = parseStandbys(setting)
	}

	listed, unlisted, err := v.countStandbys(ctx, wanted)
	if err != nil {
		return err
	}
	switch {
	case unlisted > 0:
		v.warnf(asynchronous + "List each standby that can be promoted in synchronous_standby_names, and set synchronous_commit=on.")
	case max(listed, len(wanted.names)) > wanted.needed:
		v.warnf("With synchronous_standby_names=%q, a commit waits for only %d of the standbys. If one is promoted that lacks it, "+
			"functions run again. Make commits wait for all of them, or let the failover choose the standby that is furthest ahead.",
			setting, wanted.needed)
	}
	if listed < wanted.needed {
		v.warnf("With synchronous_standby_names=%q, a commit waits for %d of the standbys, but %d are connected. "+
			"No call with a new key succeeds until they are back.", setting, wanted.needed, listed)
	}
	return nil
}

// countStandbys counts the connected standbys. A logical subscriber counts only if it is listed.
func (v *verification) countStandbys(ctx context.Context, wanted synchronousStandbys) (listed, unlisted int, err error) {
	rows, err := v.conn.QueryContext(ctx, `
SELECT coalesce(application_name, ''), EXISTS (SELECT FROM pg_replication_slots WHERE active_pid = r.pid AND slot_type = 'logical')
FROM pg_stat_replication AS r`)
	if err != nil {
		return 0, 0, err
	}
	defer rows.Close()

	for rows.Next() {
		var name string
		var logical bool
		if err := rows.Scan(&name, &logical); err != nil {
			return 0, 0, err
		}
		if wanted.lists(name) {
			listed++
		} else if !logical {
			unlisted++
		}
	}
	return listed, unlisted, rows.Err()
}

// synchronousStandbys is the setting synchronous_standby_names
// (https://www.postgresql.org/docs/current/runtime-config-replication.html#GUC-SYNCHRONOUS-STANDBY-NAMES).
type synchronousStandbys struct {
	needed int // how many of them a commit waits for
	names  []string
}

var (
	standbyCount = regexp.MustCompile(`(?is)^\s*(?:(?:FIRST|ANY)\s+)?(\d+)\s*\((.*)\)\s*$`)
	standbyName  = regexp.MustCompile(`"((?:[^"]|"")*)"|[^\s,]+`)
)

func parseStandbys(setting string) (s synchronousStandbys) {
	s.needed = 1
	if parts := standbyCount.FindStringSubmatch(setting); parts != nil {
		s.needed, _ = strconv.Atoi(parts[1]) // the server has checked it
		setting = parts[2]
	}

	for _, name := range standbyName.FindAllStringSubmatch(setting, -1) {
		if strings.HasPrefix(name[0], `"`) {
			name[0] = strings.ReplaceAll(name[1], `""`, `"`)
		}
		s.names = append(s.names, name[0])
	}
	if len(s.names) == 0 {
		s.needed = 0
	}
	return s
}

func (s synchronousStandbys) lists(name string) bool {
	return slices.ContainsFunc(s.names, func(listed string) bool { return listed == "*" || strings.EqualFold(listed, name) })
}

// mysqlReplicas warns of replicas that can lack acknowledged writes. Only a user with the privilege PROCESS sees replicas.
func (v *verification) mysqlReplicas(ctx context.Context, variables map[string]string) {
	replicas := sqlconn.MySQLReplicas(ctx, v.conn)
	v.warnings = append(v.warnings, semisynchronousRisks(variables, replicas)...)
}

// semisynchronousRisks returns the warnings for a server with these variables and this number of replicas
// (https://dev.mysql.com/doc/refman/8.4/en/replication-semisync.html).
func semisynchronousRisks(variables map[string]string, replicas int) (warnings []string) {
	prefix, count := "rpl_semi_sync_source_", "wait_for_replica_count"
	if variables[prefix+"enabled"] != switchedOn {
		prefix, count = "rpl_semi_sync_master_", "wait_for_slave_count"
	}
	if variables[prefix+"enabled"] != switchedOn {
		if replicas > 0 {
			warnings = append(warnings, asynchronous+"Use semisynchronous replication.")
		}
		return warnings
	}

	if variables[prefix+"wait_point"] == "AFTER_COMMIT" {
		warnings = append(warnings, "With "+prefix+"wait_point=AFTER_COMMIT, other calls read an outcome before a replica has it. Set it to AFTER_SYNC.")
	}
	const day = 24 * 60 * 60 * 1000 // in ms
	if ms, err := strconv.ParseUint(variables[prefix+"timeout"], 10, 64); err == nil && ms < day {
		warnings = append(warnings, "With "+prefix+"timeout="+variables[prefix+"timeout"]+", the server acknowledges writes that no replica has "+
			"once it has waited that many ms. If a replica is promoted then, functions run again. Set it to 4294967295.")
	}
	if needed, _ := strconv.Atoi(variables[prefix+count]); replicas > max(needed, 1) { // MariaDB waits for one
		warnings = append(warnings, "A commit waits for only some of the replicas. If one is promoted that lacks it, functions run again. "+
			"Let the failover choose the replica that is furthest ahead.")
	}
	return warnings
}
