// Package histories tests drivers with random programs. The suite of package conformance tests known situations; this
// package finds unknown ones.
//
//	func TestHistories(t *testing.T) {
//		histories.Check(t, conformance.Harness{Open: open, Peer: peer}, histories.Options{})
//	}
//
// A history records the concurrent calls that several clients make for one key, through several handles of one store.
// The clients claim, renew, complete and release the key, wait for a lease to expire, return after they have lost their
// lease, or crash. Some calls fail before they are sent, some lose their reply, and some are cancelled.
//
// The package checks each history for linearizability: it looks for a sequential order of the calls in which a model of
// the record gives the same answers. Each call must take effect between its start and its end. A call without an answer
// may have taken effect at any later moment, or never. The package also checks the leases. It compares the reported
// lease times with the time elapsed between calls, and with the backend's clock if the driver sets DecidedAt. This
// check finds drivers that read the record first and the clock afterwards.
//
// If no order explains the answers, the test fails and prints the history as a timeline, with its seed. The seed
// reproduces the program of the history, but not the exact times of the calls:
//
//	go test -run TestHistories -histories.count=10000 -histories.seed=7 -histories.html=/tmp
//
// -histories.count is the number of histories, and -histories.html names a folder for drawings of the timelines.
//
// Before the concurrent histories run, a single client makes random calls through all handles, and the package compares
// each answer with the same model. This phase uses [pgregory.net/rapid], which reduces a failure to a short program.
package histories
