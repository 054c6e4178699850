package wrap

import (
	"context"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/parallel"
	"github.com/idem-go/idem/internal/driverkit/traits"
)

// CallEach makes a call for each input, and passes its result to done, which it may call concurrently.
func (w *Func[In, Out]) CallEach(ctx context.Context, ins []In, done func(index int, res Result[Out], err error)) {
	keys, keyErrs := make([]string, len(ins)), make([]error, len(ins))
	for i, in := range ins {
		keys[i], keyErrs[i] = w.keyFunc(in)
	}
	handle := func(i int) {
		res, err := w.callWithKey(ctx, ins[i], keys[i], keyErrs[i], nil)
		done(i, res, err)
	}

	if w.op.Guarantee == driver.ExactlyOnce {
		for i := range ins {
			handle(i)
		}
		return
	}
	RunBatch(w.op.Driver, groupIndexesByKey(keys), func(i int) {
		w.op.RunLoggingPanic(ctx, w.op.WrappedName, func() { handle(i) })
	})
}

// groupIndexesByKey groups a batch's duplicates so that they run in order. Run concurrently, they
// would find each other in progress instead of receiving the first one's outcome.
func groupIndexesByKey(keys []string) (groups [][]int) {
	group := make(map[string]int, len(keys))
	for i, k := range keys {
		g, ok := group[k]
		if !ok {
			g = len(groups)
			group[k] = g
			groups = append(groups, nil)
		}
		groups[g] = append(groups[g], i)
	}
	return groups
}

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
