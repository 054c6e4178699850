package main

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// packagesShown is how many of the most expensive packages the summary lists.
const packagesShown = 10

// processorTimes matches the line that scripts/timed prints, with either decimal separator.
var processorTimes = regexp.MustCompile(`^processor seconds: (\d+[.,]\d+) user, (\d+[.,]\d+) system`)

// cost is what one package's tests took, in seconds.
type cost struct{ processor, elapsed float64 }

// costs holds the cost of each package that ran its tests.
type costs map[string]*cost

// noteOutput records a package's processor time if the line reports it.
func (c costs) noteOutput(pkg, line string) {
	match := processorTimes.FindStringSubmatch(line)
	if match == nil {
		return
	}
	c[pkg] = new(cost)
	for _, text := range match[1:] {
		seconds, _ := strconv.ParseFloat(strings.Replace(text, ",", ".", 1), 64) // the pattern allows only numbers
		c[pkg].processor += seconds
	}
}

func (c costs) noteEnd(pkg string, elapsed float64) {
	if known := c[pkg]; known != nil {
		known.elapsed = elapsed
	}
}

// describe ranks the packages by processor time, because most tests spend their elapsed time waiting beside others.
func (c costs) describe() string {
	if len(c) == 0 {
		return ""
	}
	packages := slices.SortedFunc(maps.Keys(c), func(a, b string) int {
		return cmp.Or(cmp.Compare(c[b].processor, c[a].processor), strings.Compare(a, b))
	})

	var text strings.Builder
	text.WriteString("\nThe most expensive packages, in seconds, not counting their compilation or the shared servers:\n    CPU  elapsed\n")
	for _, pkg := range packages[:min(len(packages), packagesShown)] {
		fmt.Fprintf(&text, "%7.1f  %7.1f  %s\n", c[pkg].processor, c[pkg].elapsed, strings.TrimPrefix(pkg, "github.com/idem-go/idem/"))
	}
	return text.String()
}
