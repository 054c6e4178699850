package mysql

import (
	"context"
	"database/sql"
	"errors"
	"strings"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect"
)

// verify is the part of Store.Verify that is about MySQL and MariaDB. Above all, it checks whether the server can lose
// acknowledged commits
// (https://dev.mysql.com/doc/refman/8.4/en/innodb-parameters.html#sysvar_innodb_flush_log_at_trx_commit,
// https://dev.mysql.com/doc/refman/8.4/en/replication-options-binary-log.html#sysvar_sync_binlog).
func verify(ctx context.Context, v *dialect.Verification) error {
	var engine, mode, readOnly string
	var flush, logBin, sync int
	err := v.Conn.QueryRowContext(ctx, `SELECT @@innodb_flush_log_at_trx_commit, @@log_bin, @@sync_binlog,
		@@global.read_only, @@sql_mode`).Scan(&flush, &logBin, &sync, &readOnly, &mode)
	if err != nil {
		return err
	}
	err = v.Conn.QueryRowContext(ctx, `SELECT COALESCE(MAX(engine), '') FROM information_schema.tables
		WHERE table_schema = DATABASE() AND table_name = ?`, v.Table).Scan(&engine)
	switch {
	case err != nil:
		return err
	case !strings.EqualFold(engine, "InnoDB"):
		return dialect.Unfit("The engine of the table %s is %s, which has no transactions. Run ALTER TABLE %s ENGINE = InnoDB.",
			v.Table, engine, v.Table)
	case strings.Contains(mode, "SIMULTANEOUS_ASSIGNMENT"):
		return dialect.Unfit("sql_mode contains SIMULTANEOUS_ASSIGNMENT, with which the statements of idem do not work. Remove it.")
	case strings.Contains(mode, "EMPTY_STRING_IS_NULL"):
		return dialect.Unfit("sql_mode contains EMPTY_STRING_IS_NULL, with which idem cannot read its records. Remove it.")
	}
	if err := checkDataLossRisks(ctx, v); err != nil {
		return err
	}
	if readOnly != "0" && readOnly != "OFF" { // MariaDB 12 returns names instead of numbers
		v.Warnf("The server is read-only. Calls fail, unless the user has the privilege to write.")
	}
	if logBin != 0 {
		if err := checkBinlog(ctx, v); err != nil {
			return err
		}
	}
	if flush == 1 && (logBin == 0 || sync == 1) {
		return nil
	}
	const text = "With innodb_flush_log_at_trx_commit=%d and sync_binlog=%d, a crash of the server may undo "
	if v.Guarantees.Has(driver.AtMostOnce) {
		return v.Refusef(text+"acknowledged claims. Then AtMostOnce functions run again. Set both to 1.", flush, sync)
	}
	v.Warnf(text+"the latest outcomes. Then their functions run again. Set both to 1.", flush, sync)
	return nil
}

// checkDataLossRisks warns of ways to lose records in a failover or through a torn page.
func checkDataLossRisks(ctx context.Context, v *dialect.Verification) error {
	variables, err := readVariables(ctx, v.Conn) // it reads only the variables that its query lists
	if err != nil {
		return err
	}
	if doublewrite := variables["innodb_doublewrite"]; doublewrite == variableOff || doublewrite == "DETECT_ONLY" {
		v.Warnf("With innodb_doublewrite=%s, a power failure may damage records, unless the storage writes pages atomically.", doublewrite)
	}
	if variables["group_replication_single_primary_mode"] == variableOn && variables["group_replication_consistency"] == "EVENTUAL" {
		v.Warnf("With group_replication_consistency=EVENTUAL, a new primary answers before it has applied the latest claims. " +
			"Then their outcomes are not stored. Set it to BEFORE_ON_PRIMARY_FAILOVER.")
	}

	checkReplicas(ctx, v, variables)
	return nil
}

// checkBinlog returns an error if the binary log contains statements instead of rows. Replicas repeat these statements, but
// GET_LOCK and the clock return other values there
// (https://dev.mysql.com/doc/refman/8.4/en/replication-rbr-safe-unsafe.html).
func checkBinlog(ctx context.Context, v *dialect.Verification) error {
	var name, format string
	err := v.Conn.QueryRowContext(ctx, `SHOW VARIABLES LIKE 'binlog_format'`).Scan(&name, &format)
	switch {
	case errors.Is(err, sql.ErrNoRows): // this version always logs rows
		return nil
	case err != nil || format != "STATEMENT":
		return err
	}
	return v.Refusef("With binlog_format=STATEMENT, the records on replicas differ from those on the server. " +
		"Set it to ROW.")
}
