// Package leaks finds goroutines that tests leave behind. It is for tests only.
package leaks

import (
	"time"

	"go.uber.org/goleak"
)

// patience is how long goroutines may take to end after the last test. Package goleak alone gives
// them half a second, but on a busy machine it can take longer to close a connection.
const patience = time.Minute

// VerifyTestMain runs the tests of a package, and then exits. The exit status reports a failure if
// a test has failed, or if goroutines are left after the last test.
func VerifyTestMain(m goleak.TestingM, options ...goleak.Option) {
	goleak.VerifyTestMain(patient{m, options}, options...)
}

// patient runs the tests, and then waits for their goroutines.
type patient struct {
	m       goleak.TestingM
	options []goleak.Option
}

// Run runs the tests. It returns when no goroutine is left, or after a minute (see patience).
func (p patient) Run() int {
	code := p.m.Run()
	for end := time.Now().Add(patience); code == 0 && time.Now().Before(end) && goleak.Find(p.options...) != nil; {
		time.Sleep(10 * time.Millisecond)
	}
	return code
}
