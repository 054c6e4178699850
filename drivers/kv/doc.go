// Package idemkv turns a store that can compare and swap into a driver. Implement the four methods of [Backend], and
// pass it to [New]:
//
//	store, err := idemkv.New(backend)
//	payments, err := idem.New("payments", store, idem.AtMostOnce)
//
// The driver has AtLeastOnce and AtMostOnce, inspecting, resolving, listing, purging, steps, resuming, and idem.Later
// outside of transactions. ExactlyOnce needs transactions, and so a driver of its own.
//
// The example of [github.com/idem-go/idem/conformance/kvtest.Run] has a whole backend, and runs the conformance suite on it.
//
// # Requests
//
// A replay takes one request. A first call takes four: it reads the record, and writes an index entry, the claim and the
// outcome. A resumable call takes five. A poll of Resume that finds nothing takes one.
//
// Deleting a record takes up to nine more, which no call waits for. At most once a minute, a claim or a search for
// unfinished keys starts a sweep in the background. The first sweep begins a minute after New, so a program that never runs
// that long calls [Store.Purge] instead. A sweep ends at its first error or panic, for example when the backend was
// closed. Repeated failures are logged with [log/slog.Default], and [Store.Verify] warns if sweeps fail or are more than
// a day behind, and if the revisions of the backend need markers.
//
// # Time
//
// Leases and retentions are measured by the clocks of the application. [WithClockSkew] says how far these may differ,
// and what happens if they differ more.
//
// # How it works
//
// The driver reads a record, applies the same rules as the other drivers, and writes the record if its revision is
// unchanged. So revisions and tokens decide who may write, and clocks never do. Three things can go wrong between the
// requests.
//
// A reply can be lost. The driver then returns [driver.ErrUnknown], and idem repeats the call with the same token, which
// the record recognises. A write that arrives late is still a valid change of the record that it was made for, or else
// it fails.
//
// A process can die between the write of a record and that of its index entry. So the entry is written first, and is
// only a hint. An entry is removed only after a write to its record, which makes every earlier writer fail and begin again.
// The file index.go has the whole argument.
//
// A revision can come back. Suppose that a writer reads revision 2 and is paused, the record is deleted, and a new record
// of the key reaches revision 2. The store cannot tell the two apart, and no timeout can stop a write that is already on
// its way. The only protection is never to let the counter start again. So before it first deletes a record, the driver
// creates and deletes a key of its own, twice. If that key gets the same revision again, the driver replaces expired
// records by markers, which contain nothing of them, and stay. Index entries are always deleted, because their names are never
// used again.
package idemkv
