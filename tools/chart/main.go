// Command chart draws what a call costs beside the same work without idem: chart RESULTS SVG
//
// RESULTS is the output of `make bench`. If a benchmark has run several times, the chart shows the
// medians.
package main

import (
	"log"
	"os"
)

// groups lists the bars. Each names a benchmark of integration/benchmarks.
var groups = []group{
	{"A first call, beside two hand-written statements", []bar{
		{"PostgreSQL", "Servers/postgres/loopback/first/1"},
		{"PostgreSQL, distant", "Servers/postgres/1ms/first/1"},
		{"MySQL", "Servers/mysql/loopback/first/1"},
		{"Redis", "Redis/first/loopback/1"},
		{"MongoDB", "Mongo/mongo/first/1"},
		{"SQLite on a disk", "SQLite/first/1"},
	}},
	{"ExactlyOnce, beside the same transaction without any protection", []bar{
		{"PostgreSQL (pgx)", "Pgx/loopback/first-to-unprotected/1"},
		{"PostgreSQL (pgx), distant", "Pgx/1ms/first-to-unprotected/1"},
	}},
	{"A replay in a series, beside a plain read", []bar{
		{"PostgreSQL", "Servers/postgres/loopback/replay/1"},
		{"PostgreSQL, distant", "Servers/postgres/1ms/replay/1"},
		{"MySQL", "Servers/mysql/loopback/replay/1"},
		{"Redis", "Redis/replay/loopback/1"},
		{"MongoDB", "Mongo/mongo/replay/1"},
		{"SQLite on a disk", "SQLite/replay/1"},
	}},
}

type group struct {
	title string
	bars  []bar
}

type bar struct{ label, benchmark string }

func main() {
	if len(os.Args) != 3 {
		log.Fatal("write: chart RESULTS SVG")
	}
	if err := run(os.Args[1], os.Args[2]); err != nil {
		log.Fatal(err)
	}
}

func run(from, to string) error {
	text, err := os.ReadFile(from) //nolint:gosec // the developer names the file
	if err != nil {
		return err
	}
	picture, err := draw(groups, parse(string(text)))
	if err != nil {
		return err
	}
	return os.WriteFile(to, picture, 0o644) //nolint:gosec // everybody may read the manual
}
