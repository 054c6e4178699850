// Package parallel runs functions concurrently.
package parallel

import "runtime"

// goroutineExit records how a group's goroutine ended.
type goroutineExit struct {
	panicValue   any
	calledGoexit bool // it called runtime.Goexit
}

// Each is [Groups] with a group for each index below n.
func Each(n, limit int, handle func(i int)) {
	groups := make([][]int, n)
	for i := range groups {
		groups[i] = []int{i}
	}
	Groups(groups, limit, handle)
}

// Groups calls handle for each index in groups and waits for all of the calls to return. Indexes
// within a group are handled sequentially, while up to limit groups run concurrently. If handle
// panics or calls [runtime.Goexit], the rest of its group is skipped, and the panic or exit is
// repeated in the caller's goroutine once the other groups finish.
func Groups(groups [][]int, limit int, handle func(i int)) {
	slots, ends := make(chan struct{}, limit), make(chan goroutineExit, len(groups))
	for _, group := range groups {
		slots <- struct{}{}
		go func() {
			e := goroutineExit{calledGoexit: true}
			defer func() {
				if p := recover(); p != nil {
					e = goroutineExit{panicValue: p}
				}
				<-slots
				ends <- e
			}()
			for _, i := range group {
				handle(i)
			}
			e.calledGoexit = false
		}()
	}
	var all goroutineExit
	for range groups {
		e := <-ends
		if all.panicValue == nil {
			all.panicValue = e.panicValue
		}
		all.calledGoexit = all.calledGoexit || e.calledGoexit
	}
	if all.panicValue != nil {
		panic(all.panicValue)
	}
	if all.calledGoexit {
		runtime.Goexit()
	}
}
