package idemkv

import "context"

// Backend is a store of keys and values that can compare and swap. Package conformance/kvtest checks the rules below
// with one call.
//
// # Keys and values
//
// A key has up to 160 of the characters a-z, 0-9 and "/". It is a folder, such as "r/", followed by a name without "/".
// There are only a few folders, and they are not nested. The keys of the application appear only as hashes.
// To share a store with other data, add a prefix to each key, and remove it from the keys that Scan returns; do not
// choose it by the context. If the store separates names by another character, replace "/" on the way in and out.
//
// A value is any bytes, and never empty; [WithMaxValueSize] limits its size. The store must keep it until it is
// replaced or deleted: it must not expire or be evicted. The driver never modifies a value that it has passed or
// received.
//
// # Revisions
//
// A revision is any text that stands for one value of a key. It is not empty, and each write changes it. Use what the
// store can compare: a number, an ETag, a random text, or the value itself, because the driver never writes the same
// value twice.
//
// It is best if a key never gets the same revision twice, even after it was deleted. The only other kind that is allowed
// is a counter that starts again whenever a key is created. The driver recognises such a counter, and then replaces
// expired records by a marker of 14 bytes instead of deleting them; the package's overview says why.
// It cannot recognise a counter that starts again only some time after a deletion, so such a counter is not allowed.
//
// # Scans
//
// If the store keeps its keys in order, finding expired and unfinished records takes the same time whatever its size
// is. If it does not, Scan returns whole folders. Ordinary calls do not scan, and Resume scans only the calls that are
// running or unfinished. But deleting expired records, each page of a listing, and each search for the steps of a key
// then fetch up to one key for every record. If that is too much, maintain a sorted index of the keys, and update it in
// the same transaction as the key.
//
// # Errors
//
// A missing key and a revision that does not match are results, not errors. Return an error whenever the store has not
// answered. The write may then have happened, may never happen, or may happen later. A client may also send a write
// again, and report a mismatch because its first try has succeeded. The driver copes with all of these.
//
// The methods are called concurrently. They should return when their context ends, which it does after a minute at most.
type Backend interface {
	// Get returns the value of a key and its revision. If the key does not exist, the revision is empty.
	//
	// Get must see every write that has succeeded before it was called, and no write that a crash or a failover can still
	// undo. So it must not ask a cache, or a replica that may be behind.
	Get(ctx context.Context, key string) (value []byte, revision string, err error)

	// Put writes the value if the key has the given revision. If revision is empty, it writes the value if the key does not
	// exist. Comparing and writing are one atomic step. Put reports whether it has written, and a write that it reports must
	// survive a crash or a failover.
	//
	// newRevision is the revision of this write. It may be empty if the store does not tell it, which costs a call one more
	// read, or three if it is resumable.
	Put(ctx context.Context, key string, value []byte, revision string) (newRevision string, written bool, err error)

	// Delete deletes the key if it has the given revision, which is never empty. Comparing and deleting are one atomic step.
	// Delete returns false if the key has another revision. If the key does not exist, either result is allowed.
	Delete(ctx context.Context, key, revision string) (deleted bool, err error)

	// Scan returns the first keys of a folder that come after the given key, comparing bytes. folder is their common prefix,
	// for example "r/". after is never empty: it begins with folder, and need not exist. The keys are returned whole.
	//
	// limit is a wish. Scan may return fewer keys, for example one page, but returns none only if there are none. It may also
	// return more, in any order, and keys that do not come after the given one. So a store that cannot sort returns the whole
	// folder. What matters is that no key is skipped: if Scan returns a key, it returns all keys between after and that one,
	// except those that are created or deleted during the call.
	Scan(ctx context.Context, folder, after string, limit int) (keys []string, err error)
}
