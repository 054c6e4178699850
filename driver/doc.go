// Package driver defines the interface between package idem (the engine) and the stores that keep its records.
//
// Applications import package idem and one of the drivers. Only the author of a driver needs this package. A
// driver implements [Driver], and tests itself with one call of conformance.Run in package conformance. For a
// store that can compare and swap, package drivers/kv does that with four methods on bytes.
//
// A driver keeps one record for each [Key] and moves it between states. Each method of [Driver] is one atomic
// step in the store: no other claim, completion, renewal, release, resolution or purge of the same key takes
// effect in the middle of it.
//
// # The record
//
// [Driver.Claim] creates the record in [StateClaimed] and gives its owner a lease. After that:
//
//   - [Driver.Complete] stores how the function ended: in [StateCompleted] with an outcome, or in
//     [StateUncertain] if nobody knows what the function did.
//   - [Driver.Release] leaves a record in [StateReleased], which keeps the Fence, Generation and Attempt of
//     the claim; see [ClaimResult].
//   - If the lease expires first, the [OnLapse] of the record decides. With [TakeOver], the next claim may
//     take over the key. With [Uncertain], the record is uncertain from that moment on, without a write.
//
// When the retention of a completed or uncertain record is over, the record is in [StateExpired] until its
// tombstone is over too. Then the key is free.
//
// # Time
//
// A driver uses the clock of the store for every lease and retention, and reads it after any wait for a lock.
// The application's clock must not have an effect on a record. [Capabilities.ClockPrecision] is the unit of
// the clock. Whole seconds are too coarse.
//
// A driver whose store tells no time declares [Capabilities.ApplicationClock], and a bound on how far the clocks
// of its processes differ.
//
// # Bytes
//
// Outcomes and fingerprints are opaque bytes. Neither the engine nor the driver modifies a slice that they have
// exchanged, so a driver can store and return slices without copying them. An outcome is never empty, so a driver need
// not distinguish nil from an empty slice.
//
// Keys are compared byte by byte. Keys that differ only in case, accents, trailing spaces, NUL bytes or Unicode
// normal form are different keys.
//
// # Errors
//
// An expected situation is a result, not an error: if another call runs the key, [Driver.Claim] returns
// [DecisionInFlight]. An error means that the caller does not own the key any more ([ErrLost]), or that the store
// failed. The errors declared in this package have a special meaning to the engine. An error must wrap its
// cause, so that [errors.Is] finds [context.Canceled] and [context.DeadlineExceeded]. It must not contain outcomes
// or fingerprints.
//
// # Optional interfaces
//
// A driver can implement more interfaces, for example [Inspector] or [Transactor]. The engine finds them with
// [As], and package conformance tests them.
package driver
