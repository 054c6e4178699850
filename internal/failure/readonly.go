package failure

import "slices"

// ReadOnly reports whether a SQL server has refused a write because it only reads, as a former primary does.
func ReadOnly(err error) bool {
	if state, ok := State(err); ok {
		return state == "25006" // read_only_sql_transaction
	}
	return slices.Contains([]int{1290, 1792, 1836}, mysqlErrorNumber(err)) // --read-only, a read-only transaction, read-only mode
}
