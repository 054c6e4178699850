// Command summary reads the events of `go test -json`. It prints the most expensive packages, how to
// run the tests that were skipped, how many checks a stall has left inconclusive, and then how many
// tests passed, failed and were skipped. With -complete, it fails if a test was skipped for lack of
// a server or a program.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"regexp"
	"strings"
)

func main() {
	complete := flag.Bool("complete", false, "fail if a test was skipped for lack of a server or a program")
	servers := flag.String("servers", "", "the servers that should have been running, separated by spaces")
	everyReason := flag.Bool("reasons", false, "list every reason for which a test was skipped")
	flag.Parse()

	s, err := read(os.Stdin)
	if err != nil {
		log.Fatal("the events of go test cannot be read: ", err)
	}
	fmt.Print(s.describe(strings.Fields(*servers), *everyReason))
	if *complete && s.lacksServers() {
		log.Fatal("tests were skipped for lack of a server or a program: add it to the part in tools/parts")
	}
}

// summary counts tests and subtests.
type summary struct {
	passed, failed, skipped int
	inconclusive            int // how many log lines begin with stallPrefix

	reasons map[string]int // how many tests were skipped for each reason
	costs   costs
}

// stallPrefix begins the line that a test logs if a stall of the machine or of a server has left a
// check without a result.
const stallPrefix = "inconclusive because of a stall: "

// reason matches a line that contains the reason, such as "    file_test.go:12: the reason".
var reason = regexp.MustCompile(`^ +\w+\.go:\d+: (.*)`)

// read counts the events. A package that fails without a failed test, for example because it does
// not compile, counts as one failure.
func read(from io.Reader) (summary, error) {
	type test struct{ Package, Test string }
	s := summary{reasons: map[string]int{}, costs: costs{}}
	said := map[test]string{}
	hasFailure := map[string]bool{}

	for events := json.NewDecoder(from); events.More(); {
		var e struct {
			test
			Action, Output string
			Elapsed        float64
		}
		if err := events.Decode(&e); err != nil { //nolint:musttag // the fields have the names that go test uses
			return summary{}, err
		}
		if m := reason.FindStringSubmatch(e.Output); m != nil {
			said[e.test] = m[1]
			if strings.HasPrefix(m[1], stallPrefix) {
				s.inconclusive++
			}
		}
		s.costs.noteOutput(e.Package, e.Output)
		if e.Test == "" && (e.Action == "pass" || e.Action == "fail") {
			s.costs.noteEnd(e.Package, e.Elapsed)
		}

		switch isTest := e.Test != ""; {
		case e.Action == "fail" && (isTest || !hasFailure[e.Package]):
			s.failed++
			hasFailure[e.Package] = true
		case e.Action == "pass" && isTest:
			s.passed++
		case e.Action == "skip" && isTest:
			s.skipped++
			s.reasons[said[e.test]]++
		}
	}
	return s, nil
}

// lacksServers reports whether package testenv has skipped a test, because a server or a program is
// not available.
func (s summary) lacksServers() bool {
	for why := range s.reasons {
		if strings.HasPrefix(why, "testenv: ") {
			return true
		}
	}
	return false
}

// describe returns the summary. Its last line has the counts, in a form that other programs read.
func (s summary) describe(expectedServers []string, everyReason bool) string {
	var text strings.Builder
	text.WriteString(s.costs.describe())
	groups := groupSkips(s.reasons, expectedServers)
	switch {
	case everyReason && s.skipped > 0:
		text.WriteString("\nSkipped tests, by reason:\n" + describeReasons(s.reasons))
	case s.skipped > groups.missingServers.count:
		text.WriteString("\nSkipped tests (add SKIPS=1 to list every reason):\n" + groups.describeRemedies())
	}
	if s.inconclusive > 0 {
		fmt.Fprintf(&text, "\nChecks that a stall has left inconclusive: %d. With -v, their tests log why.\n", s.inconclusive)
	}
	if missing := groups.missingServers; missing.count > 0 {
		fmt.Fprintf(&text, "\nWARNING: %s did not start, so this run skipped %d tests that it should have run. To see why: scripts/services up %s\n",
			missing.list(), missing.count, strings.Join(missing.names, " "))
	}
	fmt.Fprintf(&text, "\n%d passed, %d failed, %d skipped\n", s.passed, s.failed, s.skipped)
	return text.String()
}
