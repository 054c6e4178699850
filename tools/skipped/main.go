// Command skipped reads the events of `go test -json` and prints why tests were skipped: one line for each reason, with the
// number of tests.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"maps"
	"os"
	"regexp"
	"slices"
)

// reason matches a line that contains the reason, such as "    file_test.go:12: the reason".
var reason = regexp.MustCompile(`^ +\w+\.go:\d+: (.*)`)

func main() {
	type test struct{ Package, Test string }
	said := make(map[test]string)
	skipped := make(map[string]int)
	events := json.NewDecoder(os.Stdin)
	for events.More() {
		var e struct {
			test
			Action, Output string
		}
		if err := events.Decode(&e); err != nil { //nolint:musttag // the fields have the names that go test uses
			log.Fatal("the events of go test cannot be read: ", err)
		}
		if m := reason.FindStringSubmatch(e.Output); m != nil {
			said[e.test] = m[1]
		}
		if e.Action == "skip" && e.Test != "" {
			skipped[said[e.test]]++
		}
	}
	if len(skipped) == 0 {
		return
	}
	fmt.Println("\nSkipped tests, by reason:")
	for _, why := range slices.Sorted(maps.Keys(skipped)) {
		fmt.Printf("%5d  %s\n", skipped[why], why)
	}
}
