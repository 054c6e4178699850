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

// index says when to look at generations of keys. Its value is the common prefix of its sorted sets.
//
// In a cluster, a script cannot change a record and an index together. So an entry is only a reminder: whoever finds
// it due reads the record, and then acts, moves the entry or removes it.
type index string

// generation is one generation of a key.
type generation struct {
	key    driver.Key
	number int64
}

func (g generation) String() string { return strconv.FormatInt(g.number, 10) + ":" + g.key.String() }

func (g generation) shard() int { return int(crc32.ChecksumIEEE([]byte(g.key.ID)) % indexShards) }

// entry is a member of an index.
type entry struct {
	generation

	at int64 // when it is due, in µs since 1970
}

// The conditions that an entry is due, and that there is none.
const (
	ifDue     = "due"
	ifMissing = "missing"
)

// ifUnchanged returns the condition that nobody has moved the entry since it was read.
func (e entry) ifUnchanged() string { return strconv.FormatInt(e.at, 10) }

// due asks for the entries of a shard that are due; see [entries].
func (x index) due(shard, limit int) request {
	return indexScript.on(string(x)+strconv.Itoa(shard), "due", strconv.Itoa(limit))
}

// dueFrom is like due, but leaves out the entries before the given time.
func (x index) dueFrom(shard, limit int, from int64) request {
	return indexScript.on(string(x)+strconv.Itoa(shard), "due", strconv.Itoa(limit), strconv.FormatInt(from, 10))
}

// find asks when the entry of g is due. The answer is 0 if there is none.
func (x index) find(g generation) request { return x.change("find", g, "", nil) }

// count asks for the number of entries of a shard, and for the age of its oldest generation in µs.
func (x index) count(shard int) request {
	return indexScript.on(string(x)+strconv.Itoa(shard), "count")
}

// setAt, setAfter and remove change the entry of g. If there is a condition that does not hold, the verdict is
// verdictRefused.
func (x index) setAt(g generation, at int64, condition ...string) request {
	return x.change("at", g, strconv.FormatInt(at, 10), condition)
}

func (x index) setAfter(g generation, d time.Duration, condition ...string) request {
	return x.change("after", g, strconv.FormatInt(d.Microseconds(), 10), condition)
}

func (x index) remove(g generation, condition ...string) request {
	return x.change("remove", g, "", condition)
}

func (x index) change(action string, g generation, value string, condition []string) request {
	return indexScript.on(string(x)+strconv.Itoa(g.shard()), append([]string{action, g.String(), value}, condition...)...)
}

// entries returns the entries in answers to [index.due].
func entries(answers ...answer) (all []entry) {
	for _, a := range answers {
		for _, pair := range a.pairs() {
			digits, name, _ := strings.Cut(pair[0], ":")
			number, _ := strconv.ParseInt(digits, 10, 64)
			at, _ := strconv.ParseFloat(pair[1], 64)
			if k, ok := parseKey(name); ok {
				all = append(all, entry{generation{k, number}, int64(at)})
			}
		}
	}
	return all
}

// updateIndexes is called after a script has changed a record. Its answer has the time and the former head of the
// record. ended means that the generation has ended. Errors are ignored, because the entries become due anyway.
func (s *Store) updateIndexes(ctx context.Context, k driver.Key, a answer, ended bool) {
	before := decodeHead(a.bytes(1))
	g := generation{k, before.generation}

	switch {
	case before.hasInput && ended:
		_, _ = s.askAll(ctx, s.unfinishedIndex(k.Scope).remove(g))
	case before.hasInput:
		_, _ = s.askAll(ctx, s.unfinishedIndex(k.Scope).setAt(g, a.int(0)))
	}
	if before.hasSteps && ended {
		_ = s.expireSteps(ctx, g)
	}
}
