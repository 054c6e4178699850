// Package testenv tells a test which server to use. It reads environment variables, and is for
// tests only.
//
// Each server has a variable, such as IDEM_TEST_POSTGRES. `scripts/services up` starts the servers,
// and `scripts/services env` prints their variables. A test is skipped if the variable of its
// server is not set. It fails instead if IDEM_TEST_REQUIRE, a list such as "sqlite,postgres", names
// the server.
package testenv

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Name is the name of a backend, as it is written in IDEM_TEST_REQUIRE.
type Name string

// The backends.
const (
	SQLite    Name = "sqlite"    // [Backend] returns the path of a new file, removed when the test ends
	Postgres  Name = "postgres"  // IDEM_TEST_POSTGRES, a URL for github.com/lib/pq
	PgBouncer Name = "pgbouncer" // IDEM_TEST_PGBOUNCER, also a URL; a pooler in transaction mode in front of Postgres
	MySQL     Name = "mysql"     // IDEM_TEST_MYSQL, a DSN for github.com/go-sql-driver/mysql
	MariaDB   Name = "mariadb"   // IDEM_TEST_MARIADB, also a DSN for github.com/go-sql-driver/mysql
	Redis     Name = "redis"     // IDEM_TEST_REDIS, host:port or a redis:// URL; [Backend] returns a URL

	RedisCluster  Name = "redis-cluster"  // IDEM_TEST_REDIS_CLUSTER, host:port of some nodes, separated by commas
	RedisSentinel Name = "redis-sentinel" // IDEM_TEST_REDIS_SENTINEL, host:port of some sentinels, whose master is "idem"
	Valkey        Name = "valkey"         // IDEM_TEST_VALKEY, the same as for Redis
	RabbitMQ      Name = "rabbitmq"       // IDEM_TEST_RABBITMQ, an amqp:// URL
	Galera        Name = "galera"         // IDEM_TEST_GALERA, a DSN for each node, separated by spaces; Group Replication works too

	Mongo         Name = "mongo"          // IDEM_TEST_MONGO, a mongodb:// URL with a database; one member, with enableTestCommands
	MongoReplicas Name = "mongo-replicas" // IDEM_TEST_MONGO_REPLICAS, the same for a replica set of three members
	MongoSharded  Name = "mongo-sharded"  // IDEM_TEST_MONGO_SHARDED, the same for the routers of two shards
	Mongod        Name = "mongod"         // IDEM_TEST_MONGOD, the path of mongod, for tests that start servers; mongos is beside it

	DynamoDB Name = "dynamodb" // IDEM_TEST_DYNAMODB, the http:// URL of moto on loopback; use it through package dynamo
)

// allVariable is set by `make test-all`.
const allVariable = "IDEM_TEST_ALL"

// All reports whether `make test-all` runs the tests: all servers, in all configurations, however
// long it takes. Otherwise each server is tested once, in its usual configuration.
func All() bool { return os.Getenv(allVariable) != "" }

// Size returns its second argument under `make test-all`, and its first otherwise. Tests use it for
// the number of their repetitions.
func Size(usual, all int) int {
	if All() {
		return all
	}

	return usual
}

// SkipUnlessAll skips the test unless `make test-all` runs it. The skip message includes the given
// reason.
func SkipUnlessAll(tb testing.TB, why string) {
	tb.Helper()

	if !All() {
		tb.Skipf("only in `make test-all`: %s", why)
	}
}

// moreVariable is set by .ci/run and .ci/step.
const moreVariable = "IDEM_TEST_MORE"

// SkipUnlessMore skips the test unless CI or `make test-all` runs it. It is for tests
// that would make a newcomer wait, because they build programs, wait for real timeouts or try very
// many cases. The skip message includes the given reason.
func SkipUnlessMore(tb testing.TB, why string) {
	tb.Helper()

	if !All() && os.Getenv(moreVariable) == "" {
		tb.Skipf("only with IDEM_TEST_MORE=1: %s", why)
	}
}

// UseMemory makes the tests of a package keep their temporary files in memory, if /dev/shm has room
// for them. Call it in TestMain of packages that use SQLite: waiting for commits to reach a disk
// can make a test a hundred times slower.
func UseMemory() {
	const memory = "/dev/shm"

	// By default, Docker gives a container only 64 MiB, which the tests would fill.
	const needed = 1 << 30

	if os.Getenv("TMPDIR") != "" || freeBytes(memory) < needed {
		return
	}

	if probe, err := os.MkdirTemp(memory, "idem-test-"); err == nil {
		_ = os.Remove(probe)
		_ = os.Setenv("TMPDIR", memory)
	}
}

const requireVariable = "IDEM_TEST_REQUIRE"

var names = []Name{
	SQLite, Postgres, PgBouncer, MySQL, MariaDB, Redis, RedisCluster, RedisSentinel, Valkey, RabbitMQ, Galera,
	Mongo, MongoReplicas, MongoSharded, Mongod, DynamoDB,
}

// Backend returns the address of the named server, or the path of a new SQLite file. If the server
// is not available, it skips the test, or fails it if IDEM_TEST_REQUIRE names the server. The tests
// of several packages use a server at the same time, so each needs unique names for its tables and
// keys.
func Backend(tb testing.TB, name Name) string {
	tb.Helper()

	if !slices.Contains(names, name) {
		tb.Fatalf("testenv: there is no backend named %q (known: %v)", name, names)
	}

	required := isRequired(tb, name)

	if name == SQLite {
		return filepath.Join(tb.TempDir(), "idem.db")
	}

	url := os.Getenv(variable(name))

	switch {
	case url == "" && required:
		tb.Fatalf("testenv: %s names %s, but %s is not set: %s", requireVariable, name, variable(name), remedy(name))
	case url == "":
		tb.Skipf("testenv: %s is not set: %s", variable(name), remedy(name))
	case (name == Redis || name == Valkey) && !strings.Contains(url, "://"):
		return "redis://" + url
	}

	return url
}

// isRequired reports whether IDEM_TEST_REQUIRE contains name. It fails the test if the variable
// contains an unknown name, because a misspelt name would otherwise have no effect.
func isRequired(tb testing.TB, name Name) bool {
	tb.Helper()

	required := false

	for field := range strings.SplitSeq(os.Getenv(requireVariable), ",") {
		field := Name(strings.TrimSpace(field))
		if field != "" && !slices.Contains(names, field) {
			tb.Fatalf("testenv: %s names %q, which is not a backend (known: %v)", requireVariable, field, names)
		}

		required = required || field == name
	}

	return required
}

func variable(name Name) string {
	return "IDEM_TEST_" + strings.ToUpper(strings.ReplaceAll(string(name), "-", "_"))
}

func remedy(name Name) string {
	if name == Mongod {
		return "set it to the path of mongod, or put mongod on the PATH of `make test-all`"
	}

	return "run `make test-all`, or start a server with `scripts/services up " + string(name) +
		"` and set what `scripts/services env` prints"
}

// UniqueName returns a name for a table, a queue or a prefix of keys that no other test uses.
func UniqueName() string { return "test_" + strings.ToLower(rand.Text()[:12]) }
