package postgres

import (
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/idem-go/idem/drivers/sql/internal/dialect"
)

// checkStandbys warns about standbys that are disconnected or could be missing acknowledged writes.
// Only members of pg_monitor can see which standbys are synchronous, so it infers that from their
// names.
func checkStandbys(ctx context.Context, v *dialect.Verification) error {
	var setting, commit string
	err := v.Conn.QueryRowContext(ctx,
		`SELECT current_setting('synchronous_standby_names'), current_setting('synchronous_commit')`).Scan(&setting, &commit)
	if err != nil {
		return err
	}
	var wanted synchronousStandbys
	if commit != "local" && commit != "off" {
		wanted = parseStandbys(setting)
	}

	listed, unlisted, err := countStandbys(ctx, v, wanted)
	if err != nil {
		return err
	}
	switch {
	case unlisted > 0:
		v.Warnf(dialect.AsynchronousReplica + "list every promotable standby in synchronous_standby_names and set synchronous_commit=on")
	case max(listed, len(wanted.names)) > wanted.needed:
		v.Warnf("with synchronous_standby_names=%q, commits wait for only %d of the standbys, "+
			"so promoting one that lags can make functions run twice; wait for all of them, or fail over to the most up-to-date one",
			setting, wanted.needed)
	}
	if listed < wanted.needed {
		v.Warnf("with synchronous_standby_names=%q, commits wait for %d of the standbys, but %d are connected; "+
			"calls with new keys cannot succeed until enough reconnect", setting, wanted.needed, listed)
	}
	return nil
}

// countStandbys counts the connected standbys. A logical subscriber counts only if it is listed.
func countStandbys(ctx context.Context, v *dialect.Verification, wanted synchronousStandbys) (listed, unlisted int, err error) {
	rows, err := v.Conn.QueryContext(ctx, `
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
		if wanted.contains(name) {
			listed++
		} else if !logical {
			unlisted++
		}
	}
	return listed, unlisted, rows.Err()
}

// synchronousStandbys is the parsed synchronous_standby_names setting
// (https://www.postgresql.org/docs/current/runtime-config-replication.html#GUC-SYNCHRONOUS-STANDBY-NAMES).
type synchronousStandbys struct {
	needed int // how many standbys a commit waits for
	names  []string
}

var (
	standbyCountPattern = regexp.MustCompile(`(?is)^\s*(?:(?:FIRST|ANY)\s+)?(\d+)\s*\((.*)\)\s*$`)
	standbyNamePattern  = regexp.MustCompile(`"((?:[^"]|"")*)"|[^\s,]+`)
)

func parseStandbys(setting string) (s synchronousStandbys) {
	s.needed = 1
	if parts := standbyCountPattern.FindStringSubmatch(setting); parts != nil {
		s.needed, _ = strconv.Atoi(parts[1]) // the server already validated the setting
		setting = parts[2]
	}

	for _, name := range standbyNamePattern.FindAllStringSubmatch(setting, -1) {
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

func (s synchronousStandbys) contains(name string) bool {
	return slices.ContainsFunc(s.names, func(listed string) bool { return listed == "*" || strings.EqualFold(listed, name) })
}
