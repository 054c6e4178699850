package idemkv

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strconv"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/record"
)

// The keys in a backend. They never change, so that a later version of the driver finds each record, and an earlier one
// finds a record that it must not touch.
//
//	r/ SCOPE HASH                   a record; SCOPE HASH is its ID
//	e/ TIME RANDOM                  an entry of the expiry index
//	u/ SCOPE TIME RANDOM            an entry of the index of unfinished keys
//	s/ HASH GENERATION ID           a link from a record to the record of one of its finished steps
//
// All parts are hexadecimal and have a fixed length, so keys sort by them. HASH is 24 bytes of the SHA-256 of the
// application's key, and SCOPE 8 bytes of that of its scope. Hashes make each key short and harmless for any store. The
// record contains the key itself.
const (
	recordFolder     = "r/"
	expiryFolder     = "e/"
	unfinishedFolder = "u/"
	stepLinkFolder   = "s/"

	hexNumberLength = 16 // of SCOPE, TIME, RANDOM and GENERATION
	idLength        = 64
)

// recordID identifies the record of a key.
type recordID string

func recordIDOf(k driver.Key) recordID {
	hash := sha256.Sum256([]byte(k.String()))
	return recordID(scopeHash(k.Scope) + hex.EncodeToString(hash[:(idLength-hexNumberLength)/2]))
}

func scopeHash(scope string) string {
	hash := sha256.Sum256([]byte(scope))
	return hex.EncodeToString(hash[:hexNumberLength/2])
}

// parseID returns the ID that the text stands for, or false if it is none.
func parseID(text string) (recordID, bool) {
	decoded, err := hex.DecodeString(text)
	return recordID(text), err == nil && len(text) == idLength && hex.EncodeToString(decoded) == text
}

// key returns the key of the record in the backend.
func (id recordID) key() string { return recordFolder + string(id) }

// unfinishedEntryPrefix returns the key prefix of the record's entries in the index of unfinished keys.
func (id recordID) unfinishedEntryPrefix() string {
	return unfinishedFolder + string(id[:hexNumberLength])
}

// stepLinkPrefix returns the key prefix, within stepLinkFolder, of the links from this record to its steps.
func (id recordID) stepLinkPrefix() string { return string(id[hexNumberLength:]) }

// newEntryKey returns a key that was never used before, for an index entry that is due at the given time.
func newEntryKey(prefix string, due record.Time) string {
	random := newNonce()
	return prefix + fixedWidthHex(int64(due)) + hex.EncodeToString(random[:hexNumberLength/2])
}

// entryDueTime returns the time at which an index entry is due, or [record.Never] if the key is not that of an entry.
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

// rangeDueBy returns the range of the entries with the prefix that are due at the given time.
func rangeDueBy(folder, prefix string, t record.Time) keyRange {
	r := rangeWithPrefix(folder, prefix)
	r.before = folder + prefix + fixedWidthHex(int64(t)) + keyUpperBound
	return r
}

// stepLinkKey returns the key of the link to a finished step.
func stepLinkKey(step recordID, of stepLink) string {
	return stepLinkFolder + of.parent.stepLinkPrefix() + fixedWidthHex(of.generation) + string(step)
}

// parseStepLinkKey returns the record that a link points to, and the generation. It returns false if the key is not that of a link.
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
