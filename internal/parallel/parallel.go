// Package parallel runs functions concurrently.
package parallel

import "runtime"

// goroutineExit is how the goroutine of a group ended.
type goroutineExit struct {
	panicValue   any
	calledGoexit bool // it called runtime.Goexit
}

// Groups calls handle for each index in groups, and returns when all calls have
// returned. It handles the indexes of one group one after the other. Different
// groups run concurrently, up to the given limit. If handle panics or calls
// [runtime.Goexit], the rest of its group is skipped. Once the other groups have
// finished, the panic or the exit is repeated in the caller's goroutine.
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
