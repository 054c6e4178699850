package main

import (
	"path"
	"slices"
)

// part is a share of `make test-all`. On two cores, most take less than a quarter of an hour, and the
// longest about half an hour.
type part struct {
	name    string
	servers []string // names of scripts/services

	// folders select the packages in and below them. A package belongs to the parts that name the
	// nearest folder above it.
	folders []string
	// run and skip are the patterns of go test. They divide the tests of a folder that several
	// parts name.
	run, skip string
	// parallel is how many tests of a package run at once, or 0 for the default of scripts/test.
	parallel int
	// workspace is the folder of another go.work that has the packages; empty: that of the
	// repository.
	workspace string
}

// The servers that several parts need.
var (
	sqlServers   = []string{"postgres", "mysql", "mariadb"}
	usualServers = with(sqlServers, "redis")
	mongoServers = []string{"mongo", "mongo-replicas", "mongo-sharded"}
)

// parts lists the parts. The job test-all in .github/workflows/nightly.yml names them too.
var parts = []part{
	{name: "core", servers: with(usualServers, "pgbouncer"), folders: []string{"."}},
	{name: "tools", folders: []string{"tools"}},
	{name: "examples", servers: usualServers, folders: []string{"examples", "drivers/kv"}},
	// etcd's elections and Lambda's invocations have real deadlines, which they miss beside other
	// packages.
	{name: "etcd", folders: []string{"examples/etcd"}},
	{name: "lambda", servers: []string{"dynamodb"}, folders: []string{"examples/lambda"}},
	{name: "sql", servers: with(sqlServers, "pgbouncer", "galera"), folders: []string{"drivers/sql"}, skip: "Conform"},
	{name: "sql-conformance", servers: sqlServers, folders: []string{"drivers/sql"}, run: "Conform"},
	{
		name: "drivers", servers: []string{"postgres", "pgbouncer", "redis", "redis-cluster", "redis-sentinel", "valkey"},
		folders: []string{"drivers/pgx", "drivers/redis"},
	},
	{name: "mongo", servers: with(with(usualServers, "dynamodb"), mongoServers...), folders: []string{"drivers/mongo", "cmd"}},
	{name: "mongo-failovers", servers: mongoServers, folders: []string{"integration/stores/mongodb"}},
	{name: "dynamodb", servers: with(usualServers, "dynamodb", "mongo"), folders: []string{"drivers/dynamodb", "integration/stores/dynamodb"}},
	{name: "transports", servers: with(usualServers, "rabbitmq", "dynamodb", "mongo"), folders: []string{"transports", "integration"}},
	{
		name: "outages", servers: with(with(usualServers, "redis-cluster", "redis-sentinel"), mongoServers...),
		folders: []string{"integration/faults/outages", "integration/faults/processes", "integration/faults/soak", "integration/stores/topologies"},
	},
	{
		name: "programs", servers: with(usualServers, "pgbouncer", "mongo"),
		folders: []string{"integration/faults/programs", "conformance/histories"}, skip: "^(TestProgramsOnMongo|TestRecoveryPrograms)$",
	},
	{name: "programs-mongo", servers: mongoServers, folders: []string{"integration/faults/programs"}, run: "^TestProgramsOnMongo$"},
	{
		name: "programs-recovery", servers: with(usualServers, mongoServers...),
		folders: []string{"integration/faults/programs"}, run: "^TestRecoveryPrograms$",
	},
	// With more at once, building the previous release would starve the tests that hold short leases.
	{name: "compat", servers: with(usualServers, "mongo", "dynamodb"), folders: []string{"integration/compat"}, parallel: 8},
	{name: "metrics", folders: []string{"examples/metrics"}, workspace: "examples/metrics"},
}

func with(servers []string, more ...string) []string { return slices.Concat(servers, more) }

// partsOf returns the parts that test the package in a folder of the repository.
func partsOf(folder string) (found []part) {
	for {
		for _, p := range parts {
			if slices.Contains(p.folders, folder) {
				found = append(found, p)
			}
		}
		if found != nil || folder == "." {
			return found
		}
		folder = path.Dir(folder)
	}
}

// has reports whether the part tests the package in a folder of the repository.
func (p part) has(folder string) bool {
	return slices.ContainsFunc(partsOf(folder), func(other part) bool { return other.name == p.name })
}
