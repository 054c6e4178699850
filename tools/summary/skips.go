package main

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// These match the messages with which package testenv skips a test.
var (
	lacksServer  = regexp.MustCompile(`^testenv: IDEM_TEST_(\w+) is not set`)
	lacksProgram = regexp.MustCompile(`^testenv: this test runs (\S+),`)
)

const (
	onlyInTestMore = "only with IDEM_TEST_MORE=1"
	onlyInTestAll  = "only in `make test-all`"
)

// skipGroup counts the skipped tests that have the same remedy.
type skipGroup struct {
	count int
	names []string // the servers or programs that they lack
}

func (g *skipGroup) add(count int, names ...string) {
	g.count += count
	g.names = slices.Compact(slices.Sorted(slices.Values(append(g.names, names...))))
}

func (g *skipGroup) list() string { return strings.Join(g.names, ", ") }

// skipGroups sorts the skipped tests by what it takes to run them.
type skipGroups struct {
	missingServers, otherServers, programs, testMore, testAll, notApplicable skipGroup
}

func groupSkips(reasons map[string]int, expectedServers []string) (groups skipGroups) {
	for why, count := range reasons {
		server, program := serverIn(why), lacksProgram.FindStringSubmatch(why)
		switch {
		case server != "" && slices.Contains(expectedServers, server):
			groups.missingServers.add(count, server)
		case server != "":
			groups.otherServers.add(count, server)
		case program != nil:
			groups.programs.add(count, program[1])
		case strings.HasPrefix(why, onlyInTestMore):
			groups.testMore.add(count)
		case strings.HasPrefix(why, onlyInTestAll):
			groups.testAll.add(count)
		default:
			groups.notApplicable.add(count)
		}
	}
	return groups
}

// serverIn returns the server that a skipped test lacked, as scripts/services names it, or "" if it
// lacked none.
func serverIn(why string) string {
	match := lacksServer.FindStringSubmatch(why)
	if match == nil {
		return ""
	}
	return strings.ToLower(strings.ReplaceAll(match[1], "_", "-"))
}

// describeRemedies returns one line for each way to run more tests.
func (g *skipGroups) describeRemedies() string {
	var text strings.Builder
	for _, line := range []struct {
		count  int
		remedy string
	}{
		{g.testMore.count, "are slow; CI and `make test-all` run them, and so does IDEM_TEST_MORE=1"},
		{g.testAll.count, "are slower still, or kill servers; `make test-all` runs them"},
		{g.otherServers.count, "need other servers (" + g.otherServers.list() + "); `make test-all` starts them"},
		{g.programs.count, "need programs (" + g.programs.list() + "); `scripts/install-programs` installs them"},
		{g.notApplicable.count, "don't apply to their store or to this machine"},
	} {
		if line.count > 0 {
			fmt.Fprintf(&text, "%5d  %s\n", line.count, line.remedy)
		}
	}
	return text.String()
}

// describeReasons returns one line for each reason.
func describeReasons(reasons map[string]int) string {
	var text strings.Builder
	for _, why := range slices.Sorted(maps.Keys(reasons)) {
		fmt.Fprintf(&text, "%5d  %s\n", reasons[why], why)
	}
	return text.String()
}
