// Package benchmarks compares idem with minimal code that does the same work: the codec alone, a
// map under a mutex, and plain statements on the same database. Absolute times depend on the
// machine, so compare only results of one run. README.md has results.
//
//	go test -bench=. -benchmem
package benchmarks
