package failure

import "slices"

// ReadOnly reports whether a SQL server has refused a write because it only reads, as a former primary does.
func ReadOnly(err error) bool {
	if state, ok := State(err); ok {
		return state == "25006" // read_only_sql_transaction
	}
	number, _ := findInChain(err, func(err error) (int, bool) {
		if !DeclaredIn(err, MySQLClient) {
			return 0, false
		}
		return intAtPaths(err, "Number"), true
	})
	return slices.Contains([]int{1290, 1792, 1836}, number) // --read-only, a read-only transaction, read-only mode
}
