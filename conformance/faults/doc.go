// Package faults causes faults in a test, so that the test can check how a driver or a program reacts to them.
//
//   - [Crash] runs a child process, and kills it at a given point. The child process marks such points with
//     [Crasher.Point].
//   - [Proxy] cuts or stalls the connections between a client and a server, before, within or after any message.
//     It can also make them hang, and later deliver the data that it has held back.
//   - [Inject] makes calls of a driver fail, or repeats or delays them.
//   - [WithLapsedLeases] makes the keys of a killed process free at once, and [WithEarlyRenewals] makes the engine
//     renew leases early, so that a test need not wait for an expiry or a renewal.
//
// The package does not import package testing, so that programs can use it too.
package faults
