package idemdynamodb

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"strconv"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/record"
)

// The table has two kinds of items, which testdata/layout1.json freezes:
//
//	            pk                    sk
//	[item]      recordID              "record"
//	[stepLink]  recordID of the key   "step#" generation "#" recordID of the step
//
// It also has two sparse global indexes. They can lag behind the table, so their entries are only
// hints, and the store makes a consistent read of an item before acting on it.
//
//   - "due" lists the items that need attention at a certain time; see [queue].
//   - "unknown" lists the records whose outcome is unknown, or will be if their lease expires or their
//     rerun window ends.
//
// Every write drops any attributes that it doesn't know about, so a new attribute that must survive
// needs a new layout version.
const layoutVersion = 1

const (
	dueIndex     = "due"
	unknownIndex = "unknown"

	recordSortKey  = "record"
	stepLinkPrefix = "step#"
)

// These are the attributes that the table's definition or an expression refers to.
const (
	attrPartitionKey = "pk"
	attrSortKey      = "sk"
	attrTTL          = "ttl"
	attrDueKey       = "due_pk"
	attrDueAt        = "due_at"
	attrUnknownKey   = "unknown_pk"
	attrGeneration   = "generation"
	attrLayout       = "layout"
	attrRevision     = "revision"
	attrHeldUntil    = "held_until"
)

// recordID is the first 24 bytes of a key's SHA-256 hash, in hexadecimal. Each record has its own
// partition key.
type recordID string

func recordIDOf(k driver.Key) recordID {
	hash := sha256.Sum256([]byte(k.String()))
	return recordID(hex.EncodeToString(hash[:24]))
}

// primaryKey identifies an item of either kind.
type primaryKey struct {
	partition recordID
	sort      string
}

func (id recordID) primaryKey() primaryKey { return primaryKey{id, recordSortKey} }

func primaryKeyIn(a attributes) primaryKey {
	r := attributeReader{attributes: a}
	return primaryKey{recordID(r.string(attrPartitionKey)), r.string(attrSortKey)}
}

func (k primaryKey) attributes() attributes {
	return attributes{attrPartitionKey: stringValue(k.partition), attrSortKey: stringValue(k.sort)}
}

// stepLinkPrefixOf returns the sort key prefix for a generation's step links.
func stepLinkPrefixOf(generation int64) string {
	return fmt.Sprintf("%s%d#", stepLinkPrefix, generation)
}

// revision identifies one write of an item. It's random, so it doesn't repeat even after a
// deletion. A missing item has the empty revision.
type revision string

func newRevision() revision { return revision(rand.Text()) }

// queue is a section of the due index, ordered by time. It's spread over several partition keys,
// because DynamoDB limits each one's write rate. Reading a queue takes one request per shard.
type queue struct {
	name   string
	shards uint32
}

var (
	eraseQueue = queue{name: "erase", shards: 8} // outcomes that a tombstone outlives
	stepQueue  = queue{name: "steps", shards: 8} // links to steps that have no TTL yet
)

// resumeQueue returns the queue for a scope's jobs and resumable calls. It has fewer shards because
// Resume polls it.
func resumeQueue(scope string) queue {
	hash := sha256.Sum256([]byte(scope))
	return queue{name: "resume#" + hex.EncodeToString(hash[:12]), shards: 4}
}

func (q queue) shardKey(shard uint32) string {
	return q.name + "#" + strconv.FormatUint(uint64(shard), 10)
}

// entryFor returns the attributes that put an item in the queue.
func (q queue) entryFor(id recordID, at record.Time) attributes {
	shard := crc32.ChecksumIEEE([]byte(id)) % q.shards
	return attributes{attrDueKey: stringValue(q.shardKey(shard)), attrDueAt: numberValue(at)}
}

// ttlFor returns the attributes that let DynamoDB delete an item once every process's clock is past
// the given time.
func (s *Store) ttlFor(at record.Time) attributes {
	at = at.Add(epoch.Span(s.skew))
	if at == record.Never {
		return nil
	}
	seconds := int64(at)/int64(time.Second/clockUnit) + 1
	return attributes{attrTTL: numberValue(seconds)}
}
