package idemredis

import (
	"context"
	"fmt"
	"iter"
	"math"
	"math/bits"
	"slices"
	"strconv"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/diskmap"
	"github.com/idem-go/idem/internal/driverkit/moving"
)

var _ driver.Mover = (*Store)(nil)

// exportScript reads a key for which GET returned no string, because each client reports that in its own way.
// Scripts take the server several times as long as plain commands, so a move has no others of its own.
var exportScript = newScript("export.lua")

// An export can't know a record's size in advance, so it sizes each batch by the largest record in the last one.
const (
	firstExportBatch = 16
	maxExportBytes   = 4 << 20
)

// AwaitCommits implements [driver.Mover]. It returns nil, because the store has no transactions.
func (*Store) AwaitCommits(context.Context, driver.AwaitCommitsParams) error { return nil }

// Export implements [driver.Mover]. It scans the names of all keys in the database, and returns an
// error if a master was replaced or a cluster moved any keys in the meantime. In a cluster, it needs
// permission to send CLUSTER NODES.
func (s *Store) Export(ctx context.Context, p driver.ExportParams) error {
	before, err := s.readStableTopology(ctx)
	if err != nil {
		return wrapError("export", err)
	}
	x := &exporter{
		Store: s, params: p, space: moving.SpaceOf(p.KeySpace), topology: before, batchSize: firstExportBatch, mayUseMGET: !before.isCluster(),
	}
	defer x.closeStepMap()

	yielded := 0
	for page, err := range x.scan(ctx, "[1-9]*") {
		if err != nil {
			return wrapError("export", err)
		}
		for e, err := range x.entries(ctx, page) {
			if err != nil {
				return wrapError("export", err)
			}
			if err := p.Yield(e); err != nil {
				return err
			}
			yielded++
		}
		if p.Expect != nil && page.progress > 0 {
			p.Expect(int(min(float64(yielded)/page.progress, math.MaxInt32)))
		}
	}

	if err := s.checkTopology(ctx, before); err != nil {
		return wrapError("export", err)
	}
	return nil
}

// exporter holds the state of one export.
type exporter struct {
	*Store

	params   driver.ExportParams
	space    moving.Space
	topology topology

	batch      []driver.Entry // reused for each batch
	batchSize  int
	mayUseMGET bool // which the manual's permissions don't include

	// steps maps a step's key to the generation and value of its entry in a step list, joined as parts. It's nil
	// until a step needs it; see exportsteps.go.
	steps *diskmap.Map
}

// scannedPage is the result of one SCAN.
type scannedPage struct {
	master   Client
	names    []string
	progress float64 // roughly how much of the scan is done, from 0 to 1
}

// scan finds the keys, on every master, that match a pattern after the prefix and go on to contain the
// key space's name.
func (x *exporter) scan(ctx context.Context, pattern string) iter.Seq2[scannedPage, error] {
	pattern = escapeGlob(x.prefix) + pattern + escapeGlob(x.params.KeySpace) + "*"
	return func(yield func(scannedPage, error) bool) {
		for i, m := range x.topology.masters {
			for cursor, isDone := uint64(0), false; !isDone; isDone = cursor == 0 {
				reply := m.client.Do(ctx, Command{"SCAN", strconv.FormatUint(cursor, 10), "MATCH", pattern, "COUNT", strconv.Itoa(maxScanCount)})[0]
				page := scannedPage{master: m.client}
				err := reply.Err
				if err == nil {
					cursor, page.names, err = parseScanReply(reply)
				}
				page.progress = (float64(i) + x.scanProgress(cursor)) / float64(len(x.topology.masters))
				if !yield(page, err) || err != nil {
					return
				}
			}
		}
	}
}

// scanProgress estimates how much of a master was scanned. A standalone server's cursor counts up with
// its bits reversed, but in a cluster, the layout depends on the version.
func (x *exporter) scanProgress(cursor uint64) float64 {
	switch {
	case cursor == 0:
		return 1
	case x.topology.isCluster():
		return 0
	}
	return float64(bits.Reverse64(cursor)) / math.MaxUint64
}

// entries reads the key space's records among the scanned keys.
func (x *exporter) entries(ctx context.Context, page scannedPage) iter.Seq2[driver.Entry, error] {
	return func(yield func(driver.Entry, error) bool) {
		names := slices.DeleteFunc(page.names, func(name string) bool { return !x.space.Has(x.keyOf(name).Scope) })
		for len(names) > 0 {
			n := min(len(names), x.batchSize)
			entries, err := x.readEntries(ctx, page.master, names[:n])
			if err != nil {
				yield(driver.Entry{}, err)
				return
			}
			if slices.ContainsFunc(entries, func(e driver.Entry) bool { return !yield(e, nil) }) {
				return
			}
			names = names[n:]
		}
	}
}

// keyOf returns the zero key if name isn't a record's.
func (x *exporter) keyOf(name string) driver.Key {
	k, _ := parseKey(name[min(len(x.prefix), len(name)):])
	return k
}

// readEntries returns whole entries. Its next call reuses the slice.
func (x *exporter) readEntries(ctx context.Context, master Client, names []string) ([]driver.Entry, error) {
	entries, largest := x.batch[:0], 1
	for i, value := range x.readValues(ctx, master, names) {
		raw, exists := value.(string)
		var err error
		if !exists {
			raw, exists, err = x.readAgain(ctx, names[i])
		}
		if err != nil {
			return nil, err
		}
		if !exists {
			continue
		}

		largest = max(largest, len(raw))
		e, err := decodeEntry(x.keyOf(names[i]), raw)
		if err != nil {
			return nil, err
		}
		if e.State != driver.StateCompleted || !e.End.Before(x.params.Since) {
			entries = append(entries, e)
		}
	}
	x.batch = entries
	x.batchSize = max(min(2*x.batchSize, maxExportBytes/largest), 1)

	if err := x.addSteps(ctx, entries); err != nil {
		return nil, err
	}
	if err := x.addDueTimes(ctx, entries); err != nil {
		return nil, err
	}
	return x.withoutExpiredSteps(ctx, entries)
}

// readValues returns a string for each key that it could read. It asks the master itself, because a cluster's
// client may send reads to a replica.
func (x *exporter) readValues(ctx context.Context, master Client, names []string) []any {
	if x.mayUseMGET {
		if values := asList(master.Do(ctx, append(Command{"MGET"}, names...))[0].Value); len(values) == len(names) {
			return values
		}
		x.mayUseMGET = false
	}

	commands := make([]Command, len(names))
	for i, name := range names {
		commands[i] = Command{"GET", name}
	}
	values := make([]any, len(names))
	for i, reply := range master.Do(ctx, commands...) {
		if reply.Err == nil {
			values[i] = reply.Value
		}
	}
	return values
}

func (x *exporter) readAgain(ctx context.Context, name string) (raw string, exists bool, _ error) {
	a, err := exportScript.run(ctx, x.client, name, nil)
	if err != nil {
		return "", false, fmt.Errorf("%s: %w", &driver.Entry{Key: x.keyOf(name)}, err)
	}
	return string(a.bytesAt(0)), len(a.values) > 0, nil
}

// addDueTimes replaces each ResumeAt with the time in the index, which knows about postponements.
func (s *Store) addDueTimes(ctx context.Context, entries []driver.Entry) error {
	var due []*driver.Entry
	var requests []scriptRequest
	for i := range entries {
		if e := &entries[i]; !e.ResumeAt.IsZero() {
			due = append(due, e)
			requests = append(requests, s.unfinishedIndex(e.Key.Scope).findDueTime(keyGeneration{e.Key, e.Generation}))
		}
	}
	answers, err := s.runScripts(ctx, requests...)
	for i, a := range answers {
		if at := microsToTime(a.intAt(0)); at.After(due[i].ResumeAt) {
			due[i].ResumeAt = at
		}
	}
	return err
}
