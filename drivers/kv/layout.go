package idemkv

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strconv"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/record"
)

// These are the keys that the driver writes to a backend. They never change, so that a newer driver
// finds every record, and an older one finds the records that it must not touch.
//
//	r/ SCOPE HASH                   a record; SCOPE HASH is its ID
//	e/ TIME RANDOM                  an entry of the expiry index
//	u/ SCOPE TIME RANDOM            an entry of the index of unfinished keys
//	s/ HASH GENERATION ID           a link from a record to the record of one of its steps
//
// All parts are fixed-length hexadecimal, so keys sort by them. HASH is 24 bytes of the application
// key's SHA-256, and SCOPE is 8 bytes of its scope's SHA-256. Hashing keeps every key short and
// safe for any store. The original key is stored in the record.
const (
	recordFolder     = "r/"
	expiryFolder     = "e/"
	unfinishedFolder = "u/"
	stepLinkFolder   = "s/"

	hexNumberLength = 16 // for SCOPE, TIME, RANDOM, and GENERATION
	idLength        = 64
)

// recordID identifies a key's record.
type recordID string

func recordIDOf(k driver.Key) recordID {
	hash := sha256.Sum256([]byte(k.String()))
	return recordID(scopeHash(k.Scope) + hex.EncodeToString(hash[:(idLength-hexNumberLength)/2]))
}

func scopeHash(scope string) string {
	hash := sha256.Sum256([]byte(scope))
	return hex.EncodeToString(hash[:hexNumberLength/2])
}

// parseID converts text to a recordID, and reports whether it's well formed.
func parseID(text string) (recordID, bool) {
	decoded, err := hex.DecodeString(text)
	return recordID(text), err == nil && len(text) == idLength && hex.EncodeToString(decoded) == text
}

// key returns the record's key in the backend.
func (id recordID) key() string { return recordFolder + string(id) }

// unfinishedEntryPrefix returns the key prefix for the record's entries in the unfinished index.
func (id recordID) unfinishedEntryPrefix() string {
	return unfinishedFolder + string(id[:hexNumberLength])
}

// stepLinkPrefix returns the key prefix, within stepLinkFolder, of the links from this record to
// its steps.
func (id recordID) stepLinkPrefix() string { return string(id[hexNumberLength:]) }

// newEntryKey returns a key that was never used before, for an index entry that is due at the given
// time.
func newEntryKey(prefix string, due record.Time) string {
	random := newNonce()
	return prefix + fixedWidthHex(int64(due)) + hex.EncodeToString(random[:hexNumberLength/2])
}

// entryDueTime extracts the due time from an index entry's key. It returns [record.Never] if the
// key isn't an entry's.
func entryDueTime(entryKey string) record.Time {
	if len(entryKey) < 2*hexNumberLength {
		return record.Never
	}
	due, err := strconv.ParseInt(entryKey[len(entryKey)-2*hexNumberLength:][:hexNumberLength], 16, 64)
	if err != nil {
		return record.Never
	}
	return record.Time(due)
}

// rangeDueBy returns the range of entries with the given prefix that are due by t.
func rangeDueBy(folder, prefix string, t record.Time) keyRange {
	r := rangeWithPrefix(folder, prefix)
	r.before = folder + prefix + fixedWidthHex(int64(t)) + keyUpperBound
	return r
}

// stepLinkKey returns the key of the link to a finished step.
func stepLinkKey(step recordID, of stepLink) string {
	return stepLinkFolder + of.parent.stepLinkPrefix() + fixedWidthHex(of.generation) + string(step)
}

// parseStepLinkKey extracts the step's record ID and the generation from a link's key. It returns
// false if the key isn't a link's.
func parseStepLinkKey(key string) (step recordID, generation int64, ok bool) {
	if len(key) < hexNumberLength+idLength {
		return "", 0, false
	}
	generation, err := strconv.ParseInt(key[len(key)-idLength-hexNumberLength:][:hexNumberLength], 16, 64)
	step, ok = parseID(key[len(key)-idLength:])
	return step, generation, ok && err == nil
}

func fixedWidthHex(n int64) string { return fmt.Sprintf("%0*x", hexNumberLength, max(n, 0)) }

// nonce is a random number that makes a value differ from all others.
type nonce [8]byte

func newNonce() (n nonce) {
	_, _ = rand.Read(n[:]) // never fails
	return n
}
