package failure

import "slices"

// This file recognizes errors from MongoDB, Cassandra, and SQL Server.

var (
	transientMongoLabels = []string{
		"NetworkError", "NetworkTimeoutError", "ExceededTimeLimitError", "RetryableWriteError", "RetryableError",
		"SystemOverloadedError", "TransientTransactionError", "UnknownTransactionCommitResult",
	}
	// The server adds labels only to some commands
	// (https://www.mongodb.com/docs/manual/reference/error-codes/).
	transientMongoCodes = []int{
		6, 7, 89, 9001, // the network
		91, 133, 134, 189, 10107, 11600, 11602, 13435, 13436, // shutdowns and elections
		24, 46, 50, 64, 202, 262, // locks and time limits
		43, 112, 175, 237, 251, 11601, // conflicts, and interrupted cursors and transactions
		14031, 16500, // a full disk, Cosmos DB's rate limit
	}
)

// mongoKind classifies MongoDB error labels and codes.
func mongoKind(err error) Kind {
	if !DeclaredIn(err, "go.mongodb.org/mongo-driver") {
		return Other
	}
	switch typeName(err) {
	case "ServerSelectionError", "ConnectionError", "WaitQueueTimeoutError", "PoolError":
		return Lost
	}
	if len(valuesAtPaths(err, "WriteConcernError", "WriteConcernErrors")) > 0 { // the write may have taken effect
		return Unavailable
	}

	server, ok := err.(interface {
		HasErrorCode(code int) bool
		HasErrorLabel(label string) bool
	})
	switch {
	case !ok:
		return Other
	case slices.ContainsFunc(transientMongoLabels, server.HasErrorLabel), slices.ContainsFunc(transientMongoCodes, server.HasErrorCode):
		return Unavailable
	case server.HasErrorCode(11000), server.HasErrorCode(121): // DuplicateKey, DocumentValidationFailure
		return Constraint
	}
	return Other
}

// cassandraKind classifies error codes in Cassandra's native protocol.
func cassandraKind(err error) Kind {
	if !DeclaredIn(err, "github.com/gocql/gocql", "github.com/apache/cassandra-gocql-driver") {
		return Other
	}
	const functionFailure = 0x1400
	if code := intAtPaths(err, "Code()"); code >= 0x1000 && code < 0x2000 && code != functionFailure { // too few replicas, overload, timeouts
		return Unavailable
	}
	return Other
}

// sqlServerKind classifies SQL Server and Azure SQL error numbers.
func sqlServerKind(err error) Kind {
	const lowestFaultOfServer = 17 // lower severities are the statement's fault
	if intAtPaths(err, "SQLErrorClass()") >= lowestFaultOfServer {
		return Unavailable
	}
	switch intAtPaths(err, "SQLErrorNumber()") {
	case 1205, 1222, 3960, 41301, 41302, 41305, 41325: // deadlocks, lock timeouts, conflicts
		return Refused
	case 976, 983, 3906, 4060, 4221, 6005, 10928, 10929, 40197, 40501, 40613, 49918, 49919, 49920: // failovers, limits
		return Unavailable
	case 515, 547, 2601, 2627:
		return Constraint
	}
	return Other
}
