package core

import (
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/parallel"
	"github.com/idem-go/idem/internal/driverkit/traits"
)

// maxConcurrentCalls limits how many of a batch's inputs are handled concurrently.
const maxConcurrentCalls = 32

// RunBatch is [parallel.Groups] for a batch whose inputs each make a call on d. If some have to wait
// their turn, it tells d, which would otherwise see too few callers to let them share round trips.
func RunBatch(d driver.Driver, groups [][]int, handle func(i int)) {
	expectCrowd := traits.Of(d).ExpectCrowd
	isCrowd := expectCrowd != nil && len(groups) > maxConcurrentCalls
	parallel.Groups(groups, maxConcurrentCalls, func(i int) {
		if isCrowd {
			expectCrowd()
		}
		handle(i)
	})
}
