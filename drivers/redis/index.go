package idemredis

import (
	"context"
	"hash/crc32"
	"strconv"
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
)

// indexShards is the number of sorted sets in an index, so that the nodes of a cluster share the work. It never changes.
const indexShards = 16

// dueIndex is a schedule of key generations, each with the time at which its record must be checked. It consists of sorted sets,
// and its value is their common key prefix.
//
// In a cluster, a script cannot change a record and an index together. So an entry is only a hint: a caller that finds it due reads
// the record, and then acts on the record, postpones the entry or removes it.
type dueIndex string

// keyGeneration identifies one generation of a key: its life from the first claim until it expires or is forgotten.
type keyGeneration struct {
	key    driver.Key
	number int64
}

func (g keyGeneration) String() string { return strconv.FormatInt(g.number, 10) + ":" + g.key.String() }

func (g keyGeneration) shard() int { return int(crc32.ChecksumIEEE([]byte(g.key.ID)) % indexShards) }

// indexEntry is a member of an index.
type indexEntry struct {
	keyGeneration

	dueAt int64 // when it is due, in µs since 1970
}

// Conditions for changing an entry: only if it is due, or only if it does not exist.
const (
	conditionIfDue     = "due"
	conditionIfMissing = "missing"
)

// conditionIfUnchanged returns the condition that nobody has moved the entry since it was read.
func (e indexEntry) conditionIfUnchanged() string { return strconv.FormatInt(e.dueAt, 10) }

// listDue returns a request for the entries of a shard that are due; see [parseIndexEntries].
func (x dueIndex) listDue(shard, limit int) scriptRequest {
	return indexScript.request(string(x)+strconv.Itoa(shard), "due", strconv.Itoa(limit))
}

// listDueFrom is like listDue, but leaves out the entries before the given time.
func (x dueIndex) listDueFrom(shard, limit int, from int64) scriptRequest {
	return indexScript.request(string(x)+strconv.Itoa(shard), "due", strconv.Itoa(limit), strconv.FormatInt(from, 10))
}

// findDueTime returns a request for the time at which the entry of g is due. The reply is 0 if g has no entry.
func (x dueIndex) findDueTime(g keyGeneration) scriptRequest {
	return x.entryRequest("find", g, "", nil)
}

// count returns a request for the number of entries in a shard, and for the age of its oldest generation in µs.
func (x dueIndex) count(shard int) scriptRequest {
	return indexScript.request(string(x)+strconv.Itoa(shard), "count")
}

// setDueAt, setDueAfter and remove return requests that change the entry of g. If a condition is given and does not hold, the
// verdict is verdictRefused.
func (x dueIndex) setDueAt(g keyGeneration, at int64, condition ...string) scriptRequest {
	return x.entryRequest("at", g, strconv.FormatInt(at, 10), condition)
}

func (x dueIndex) setDueAfter(g keyGeneration, d time.Duration, condition ...string) scriptRequest {
	return x.entryRequest("after", g, strconv.FormatInt(d.Microseconds(), 10), condition)
}

func (x dueIndex) remove(g keyGeneration, condition ...string) scriptRequest {
	return x.entryRequest("remove", g, "", condition)
}

func (x dueIndex) entryRequest(action string, g keyGeneration, value string, condition []string) scriptRequest {
	return indexScript.request(string(x)+strconv.Itoa(g.shard()), append([]string{action, g.String(), value}, condition...)...)
}

// parseIndexEntries returns the entries in answers to [dueIndex.listDue].
func parseIndexEntries(answers ...scriptReply) (all []indexEntry) {
	for _, a := range answers {
		for _, pair := range a.nameValuePairs() {
			digits, name, _ := strings.Cut(pair[0], ":")
			number, _ := strconv.ParseInt(digits, 10, 64)
			at, _ := strconv.ParseFloat(pair[1], 64)
			if k, ok := parseKey(name); ok {
				all = append(all, indexEntry{keyGeneration{k, number}, int64(at)})
			}
		}
	}
	return all
}

// updateIndexes is called after a script has changed a record. The reply a has the server's time and the previous header of the
// record. ended means that the generation has ended. Errors are ignored, because the entries become due anyway.
func (s *Store) updateIndexes(ctx context.Context, k driver.Key, a scriptReply, ended bool) {
	before := decodeHeader(a.bytesAt(1))
	g := keyGeneration{k, before.generation}

	switch {
	case before.hasInput && ended:
		_, _ = s.runScripts(ctx, s.unfinishedIndex(k.Scope).remove(g))
	case before.hasInput:
		_, _ = s.runScripts(ctx, s.unfinishedIndex(k.Scope).setDueAt(g, a.intAt(0)))
	}
	if before.hasSteps && ended {
		_ = s.expireSteps(ctx, g)
	}
}
