package main

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// results has the values of each metric, one for each run.
type results map[metric][]float64

type metric struct{ benchmark, unit string }

// resultLine matches the name of a benchmark without the number of processors, and its values with
// their units.
var resultLine = regexp.MustCompile(`(?m)^Benchmark(\S+?)(?:-\d+)?[ \t]+\d+[ \t]+(.*)$`)

// parse reads the output of go test -bench.
func parse(text string) results {
	all := results{}
	for _, line := range resultLine.FindAllStringSubmatch(text, -1) {
		for pair := range slices.Chunk(strings.Fields(line[2]), 2) {
			value, err := strconv.ParseFloat(pair[0], 64)
			if err == nil && len(pair) == 2 {
				m := metric{line[1], pair[1]}
				all[m] = append(all[m], value)
			}
		}
	}
	return all
}

func (r results) median(benchmark, unit string) (float64, error) {
	values := slices.Sorted(slices.Values(r[metric{benchmark, unit}]))
	if len(values) == 0 {
		return 0, fmt.Errorf("the results lack %s of %s: run make bench", unit, benchmark)
	}
	return values[len(values)/2], nil
}
