package conformance

import (
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
)

// recorder is one case's [testing.TB]. It only records failures and messages, so that a case can
// fail without failing the test.
type recorder struct {
	testing.TB // for the other methods, such as TempDir

	ctx    context.Context
	cancel context.CancelFunc

	try          int  // which run of the case this is, starting at 1
	inconclusive bool // a delay may have hidden a fault, and no attempts remain

	mu       sync.Mutex
	lines    []string
	failed   bool
	skipped  bool
	cleanups []func()
}

// runRecorded runs f and then its cleanups, even if f fails, panics, or exits.
func runRecorded(t testing.TB, f func(r *recorder)) *recorder {
	r := &recorder{TB: t}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer r.cleanup()
		returned := false
		defer func() {
			if !returned && !r.Skipped() { // for example, if the driver called runtime.Goexit
				r.Fail()
			}
		}()
		defer r.recoverPanic()
		f(r)
		returned = true
	}()
	<-done
	return r
}

// recoverPanic turns a panic into a failure.
func (r *recorder) recoverPanic() {
	if v := recover(); v != nil {
		r.Errorf("panic: %v\n%s", v, debug.Stack())
	}
}

func (r *recorder) cleanup() {
	r.cancel()
	r.mu.Lock()
	n := len(r.cleanups)
	if n == 0 {
		r.mu.Unlock()
		return
	}
	f := r.cleanups[n-1]
	r.cleanups = slices.Delete(r.cleanups, n-1, n)
	r.mu.Unlock()
	defer r.cleanup() // runs the remaining cleanups even if f calls FailNow
	defer r.recoverPanic()
	f()
}

func (r *recorder) log(s string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lines = append(r.lines, strings.TrimSuffix(s, "\n"))
}

// text returns all messages, collapsing consecutive duplicates.
func (r *recorder) text() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Join(slices.Compact(r.lines), "\n")
}

// lastLine returns the last message, which is the reason if the case was skipped.
func (r *recorder) lastLine() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.lines) == 0 {
		return ""
	}
	return r.lines[len(r.lines)-1]
}

func (r *recorder) Cleanup(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cleanups = append(r.cleanups, f)
}

// Name differs for each attempt, because a harness may name its tables after the test.
func (r *recorder) Name() string {
	if r.try <= 1 {
		return r.TB.Name()
	}
	return fmt.Sprintf("%s-%d", r.TB.Name(), r.try)
}

func (r *recorder) Context() context.Context { return r.ctx }
func (r *recorder) Helper()                  {}

func (r *recorder) Log(args ...any)              { r.log(fmt.Sprintln(args...)) }
func (r *recorder) Logf(f string, args ...any)   { r.log(fmt.Sprintf(f, args...)) }
func (r *recorder) Error(args ...any)            { r.Log(args...); r.Fail() }
func (r *recorder) Errorf(f string, args ...any) { r.Logf(f, args...); r.Fail() }
func (r *recorder) Fatal(args ...any)            { r.Log(args...); r.FailNow() }
func (r *recorder) Fatalf(f string, args ...any) { r.Logf(f, args...); r.FailNow() }
func (r *recorder) Skip(args ...any)             { r.Log(args...); r.SkipNow() }
func (r *recorder) Skipf(f string, args ...any)  { r.Logf(f, args...); r.SkipNow() }

func (r *recorder) Fail() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failed = true
}

func (r *recorder) FailNow() {
	r.Fail()
	runtime.Goexit()
}

func (r *recorder) SkipNow() {
	r.mu.Lock()
	r.skipped = true
	r.mu.Unlock()
	runtime.Goexit()
}

func (r *recorder) Failed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failed
}

func (r *recorder) Skipped() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.skipped
}
