// Package histories tests drivers with random programs. While package conformance covers known
// situations, this package looks for new ones.
//
//	func TestHistories(t *testing.T) {
//		histories.Check(t, conformance.Harness{Open: open, Peer: peer}, histories.Options{})
//	}
//
// A history records the concurrent calls that several clients make for one key, through multiple
// handles to the same store. The clients claim, renew, complete, and release the key, wait for
// leases to expire, come back after losing a lease, or crash. Some calls fail before they're sent,
// some lose their reply, and some are canceled.
//
// Each history is checked for linearizability by searching for a sequential order of calls in which
// a model of the record gives the same responses. A call must take effect between its start and
// end, although one without a response may take effect at any later time, or never. A renewal
// that reports a lost lease may also have extended it earlier in the call.
//
// To catch drivers that read the record before the clock, the check also compares reported lease
// times with the time elapsed between calls, and with the backend's clock if the driver sets
// DecidedAt.
//
// If no order explains the responses, the test fails and prints the history as a timeline along
// with its seed. The seed reproduces the program, but not the exact timing of its calls:
//
//	go test -run TestHistories -histories.count=10000 -histories.seed=7 -histories.html=/tmp
//
// The -histories.count flag sets the number of histories, and -histories.html sets a directory for
// timeline diagrams.
//
// Before the concurrent histories run, a single client makes random calls through all the handles,
// and each response is compared with the same model. This phase uses [pgregory.net/rapid] to shrink
// a failure to a short program.
package histories
