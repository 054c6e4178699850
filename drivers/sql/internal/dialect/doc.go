// Package dialect says what the SQL driver needs to know of a database. The fields of [Dialect] and the statements of package stmt
// are the list of what a database must provide.
//
// Each other folder below it describes one database; MariaDB shares that of MySQL. They name their files alike:
//
//   - postgres.go, mysql.go or sqlite.go has the [Dialect], which points to all the rest.
//   - statements.go has the SQL for what package stmt lists.
//   - verify.go has the checks of the server's settings, which report to a [Verification]. Those that all databases share are in
//     drivers/sql/verify.go.
//   - schema/ has the migrations.
//   - guard.go prevents commits after the database has rolled a transaction back by itself, if it can do that.
//   - For a server, batch.go has the SQL of batches, and sessions.go says how the watchdog asks what is running.
package dialect
