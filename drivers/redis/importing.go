package idemredis

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/moving"
	rules "github.com/idem-go/idem/internal/driverkit/record"
)

// minImportWait replaces a shorter timeout from [WithWaitReplicas] or [WithWaitAOF], which is meant for a single claim.
const minImportWait = 3 * time.Second

// Import implements [driver.Mover]. Like a claim, it waits for the replicas and the disk if the store has
// [WithWaitReplicas] or [WithWaitAOF].
func (s *Store) Import(ctx context.Context, p driver.ImportParams) error {
	w := importWrites{Store: s, now: time.Now(), indexes: map[string]Command{}}
	for i := range p.Entries {
		if err := w.add(&p.Entries[i]); err != nil {
			return wrapError("import", err)
		}
	}

	// Each command writes only one key, so a record has to wait until it's in its lists and indexes.
	if err := s.writeDurably(ctx, slices.AppendSeq(w.lists, maps.Values(w.indexes)), w.records); err != nil {
		return wrapError("import", err)
	}
	return nil
}

// importWrites collects the commands of one import.
type importWrites struct {
	*Store

	now     time.Time // by this process's clock, which only decides when a step is first reviewed
	records []Command
	lists   []Command
	indexes map[string]Command // the ZADD for each sorted set
}

func (w *importWrites) add(e *driver.Entry) error {
	r := moving.ToRecord(e, moving.Micros)
	if err := w.checkEntry(e, &r); err != nil {
		return err
	}

	switch {
	case moving.IsFinishedStep(e):
		g := keyGeneration{e.Step.Key, e.Step.Generation}
		w.addToIndex(w.stepReviewIndex(), g, w.now.Add(moving.MinStepLife).UnixMicro())
		list := w.stepListKey(g)
		w.lists = append(w.lists, Command{"HSET", list, e.Key.String(), stepListValue(e.Retention, e.Step.Name)}, Command{"PERSIST", list})
		r.Retention = rules.Forever
	case e.Step != nil:
		list := w.begunListKey(keyGeneration{e.Step.Key, e.Step.Generation})
		life := strconv.FormatInt(driver.BegunStepLife.Milliseconds(), 10)
		w.lists = append(w.lists, Command{"HSET", list, e.Key.String(), ""}, Command{"PEXPIRE", list, life})
	}
	if r.ResumeAt != 0 {
		w.addToIndex(w.unfinishedIndex(e.Key.Scope), keyGeneration{e.Key, e.Generation}, int64(r.ResumeAt))
	}
	if due := r.EraseAt(); due != rules.Never {
		w.addToIndex(w.eraseIndex(), eraseEntry(e.Key, e.Token), int64(due))
	}

	set := Command{"SET", w.redisKey(e.Key), encodeRecord(&r)}
	if gone := r.DeleteAt(moving.Micros); gone < neverMicros {
		set = append(set, "PXAT", strconv.FormatInt((int64(gone)+999)/1000, 10))
	}
	w.records = append(w.records, set)
	return nil
}

func (w *importWrites) addToIndex(x dueIndex, g keyGeneration, dueAt int64) {
	key := x.keyFor(g)
	if w.indexes[key] == nil {
		w.indexes[key] = Command{"ZADD", key}
	}
	w.indexes[key] = append(w.indexes[key], strconv.FormatInt(dueAt, 10), g.String())
}

// writeDurably sends each stage's commands together, once the previous stage is as durable as a claim.
func (s *Store) writeDurably(ctx context.Context, stages ...[]Command) error {
	send := func(commands []Command) ([]Reply, error) { return s.client.Do(ctx, commands...), nil }
	if s.confirmsClaims() {
		t, err := s.readTopology(ctx)
		if err != nil {
			return err
		}
		send = func(commands []Command) ([]Reply, error) {
			return t.sendToMasters(commands, func(master Client, own []Command) ([]Reply, error) { return s.writeAndWait(ctx, master, own) })
		}
	}

	for _, commands := range stages {
		if len(commands) == 0 {
			continue
		}
		replies, err := send(commands)
		if err := cmp.Or(err, firstError(replies)); err != nil {
			return err
		}
	}
	return nil
}

// writeAndWait follows the commands with WAIT and WAITAOF, which cover only the writes on their own connection.
func (s *Store) writeAndWait(ctx context.Context, master Client, commands []Command) ([]Reply, error) {
	timeout := max(s.waitTimeout, minImportWait)
	ctx, cancel := context.WithTimeout(ctx, 2*timeout+waitReplyMargin)
	defer cancel()

	replies := master.DoOnOneConn(ctx, s.withWaitCommands(timeout, slices.Clip(commands)...)...)
	written, waited := replies[:len(commands)], replies[len(commands):]
	return written, cmp.Or(firstError(written), s.checkWaitReplies(waited, "the copy", timeout))
}

func firstError(replies []Reply) error {
	for _, reply := range replies {
		if reply.Err != nil {
			return reply.Err
		}
	}
	return nil
}
