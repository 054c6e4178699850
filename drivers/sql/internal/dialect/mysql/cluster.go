package mysql

import (
	"strconv"

	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
)

// clusterSyncSetting makes a node in a multi-primary cluster catch up with the others before each
// statement. Behind a load balancer, a completion could otherwise reach a node that hasn't seen the
// claim, and the function would run again. It returns nil if the session needs no change.
func clusterSyncSetting(variables map[string]string) *sqlconn.Setting {
	const (
		galera     = "SET SESSION wsrep_sync_wait = "
		group      = "SET SESSION group_replication_consistency = "
		statements = 7 // the bits of wsrep_sync_wait for SELECT, UPDATE and DELETE, and INSERT
	)
	waits, _ := strconv.Atoi(variables["wsrep_sync_wait"])
	if variables["wsrep_on"] == variableOn && waits&statements != statements {
		return &sqlconn.Setting{On: galera + strconv.Itoa(waits|statements), Off: galera + strconv.Itoa(waits)}
	}

	level := variables["group_replication_consistency"]
	if variables["group_replication_single_primary_mode"] == variableOff && (level == "EVENTUAL" || level == "BEFORE_ON_PRIMARY_FAILOVER") {
		return &sqlconn.Setting{On: group + "'BEFORE'", Off: group + "'" + level + "'"}
	}
	return nil
}
