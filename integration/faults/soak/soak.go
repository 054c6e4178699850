package main

import (
	"context"
	"fmt"
	"io"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/idem-go/idem/internal/base/wait"
)

// config holds the parameters of a run.
type config struct {
	length   time.Duration
	seed     uint64
	open     func(context.Context) ([]*backend, error)
	progress io.Writer
}

// summary holds the results of a run.
type summary struct {
	seed   uint64
	length time.Duration
	stores []*soak
	other  []string // violations that do not belong to a store

	peakHeap                          uint64 // in bytes, as are the next two
	heapBefore, heapAfter             uint64
	goroutines                        int // at the peak
	goroutinesBefore, goroutinesAfter int
}

// settleTime is how long goroutines of closed pools and clients may take to end.
const settleTime = 15 * time.Second

// heapLimit is how much the live heap may have grown by the end of the run, in bytes.
const heapLimit = 8 << 20

// run tests all stores at the same time.
func run(ctx context.Context, c config) (*summary, error) {
	began := time.Now()
	s := &summary{seed: c.seed, heapBefore: heap(), goroutinesBefore: runtime.NumGoroutine()}
	list, err := c.open(ctx)
	if err != nil {
		return nil, err
	}
	_, _ = fmt.Fprintf(c.progress, "soak: %v, seed %d\n", c.length, c.seed)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var wg sync.WaitGroup
	for i, b := range list {
		actor := uint64(i)
		one, err := newSoak(b, c.seed+100*actor)
		if err != nil {
			s.other = append(s.other, err.Error())
			continue
		}
		s.stores = append(s.stores, one)
		wg.Go(func() { one.work(ctx) })
		wg.Go(func() { one.faults.fail(ctx, newRand(c.seed, actor)) })
		if b.proxy != nil {
			wg.Go(func() { one.faults.disturb(ctx, b.proxy, newRand(c.seed, actor)) })
		}
	}
	go func() {
		defer cancel()
		if wait.Sleep(ctx, c.length) {
			s.waitForAll(ctx)
		}
	}()
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		s.watch(ctx, c.progress)
	}()
	wg.Wait()
	cancel()
	<-watched
	s.length = time.Since(began)
	for _, one := range s.stores {
		if err := one.drain(); err != nil {
			s.other = append(s.other, fmt.Sprintf("draining %s: %v", one.name, err))
		}
	}
	for _, b := range list {
		if err := b.close(); err != nil {
			s.other = append(s.other, fmt.Sprintf("closing %s: %v", b.name, err))
		}
	}
	for _, one := range s.stores {
		one.sides, one.auditor = nil, nil
	}
	s.settle()
	return s, nil
}

// waitForAll waits until a function has run on each store, for at most a minute. On a busy machine,
// a short test may otherwise end before that.
func (s *summary) waitForAll(ctx context.Context) {
	idle := func(one *soak) bool { return one.answers.fresh.Load() == 0 }
	for n := 0; n < 600 && slices.ContainsFunc(s.stores, idle) && wait.Sleep(ctx, 100*time.Millisecond); n++ {
	}
}

// watch measures memory and goroutines once a second, and prints the progress once a minute.
func (s *summary) watch(ctx context.Context, progress io.Writer) {
	for i := 1; wait.Sleep(ctx, time.Second); i++ {
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		s.peakHeap = max(s.peakHeap, m.HeapInuse)
		s.goroutines = max(s.goroutines, runtime.NumGoroutine())
		if i%60 == 0 {
			var calls, faults int64
			for _, one := range s.stores {
				calls += one.answers.calls.Load()
				faults += one.faults.total()
			}
			_, _ = fmt.Fprintf(progress, "soak: %d min: %d calls, %d faults, %d violations, heap %d MiB, %d goroutines\n",
				i/60, calls, faults, s.violations(), m.HeapInuse>>20, runtime.NumGoroutine())
		}
	}
}

// settle waits up to settleTime for goroutines to end and for memory to be freed, and then checks
// for leaks of both. A closed client stays in memory while a timer refers to it, which needs no
// goroutine.
func (s *summary) settle() {
	for end := time.Now().Add(settleTime); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		s.goroutinesAfter, s.heapAfter = runtime.NumGoroutine(), heap()
		if s.goroutinesAfter <= s.goroutinesBefore && s.heapAfter <= s.heapBefore+heapLimit {
			break
		}
	}
	if s.heapAfter > s.heapBefore+heapLimit {
		s.other = append(s.other, fmt.Sprintf("%d MiB of memory are still in use", s.heapAfter>>20))
	}
	if s.goroutinesAfter > s.goroutinesBefore {
		stacks := make([]byte, 1<<20)
		s.other = append(s.other, fmt.Sprintf("there are %d goroutines after the run, and were %d before it:\n%s", s.goroutinesAfter, s.goroutinesBefore,
			stacks[:runtime.Stack(stacks, true)]))
	}
}

func heap() uint64 {
	runtime.GC()
	runtime.GC() // a sync.Pool keeps its values for one more collection
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

func (s *summary) violations() int {
	n := len(s.other)
	for _, one := range s.stores {
		n += one.violations()
	}
	return n
}
