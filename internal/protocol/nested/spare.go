package nested

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/protocol/steprecord"
)

// A job's copies end two days after its failure is stored, but its dead letter can be sent again for weeks. A store
// can't extend a step, so each time that a job becomes a dead letter, each copy gets a new spare, which has the same
// bytes and lasts as long as that letter.

// spareInfix separates the copy's ID from the fence of the run that wrote the spare. It's stored, so it must never change.
const spareInfix = "-spare-"

// JobCopies lists the copies that a job's earlier runs left, once for each run. The zero value is ready to use.
type JobCopies struct {
	once   sync.Once
	spares map[driver.Key][]driver.Key // by the key of each copy, even one that has none, or is gone
	err    error

	withoutKey int // how many notes the driver listed without saying which they are
}

var errLacksKeys = fmt.Errorf("%w: the results of this job's earlier nested calls cannot be found, because the driver doesn't set "+
	"driver.Step.Key; set that field in the driver's Steps method", driver.ErrInvalid)

// compareKeys gives idemtest a repeatable order.
func compareKeys(a, b driver.Key) int {
	return cmp.Or(strings.Compare(a.Scope, b.Scope), strings.Compare(a.ID, b.ID))
}

func (m Memory) earlierCopies(ctx context.Context) (map[driver.Key][]driver.Key, error) {
	all := m.JobCopies
	if all == nil || !m.Run.FollowsRun() {
		return nil, nil //nolint:nilnil // an empty map
	}
	all.once.Do(func() {
		var listed []driver.Step
		listed, all.err = steprecord.Listed(ctx, m.Store, m.Run.Key, m.Run.Generation)
		all.spares = map[driver.Key][]driver.Key{}
		for _, step := range listed {
			id, _, isSpare := strings.Cut(step.Key.ID, spareInfix)
			switch key := (driver.Key{Scope: step.Key.Scope, ID: id}); {
			case step.Name != steprecord.NestedOutcomeName:
			case step.Key == driver.Key{}:
				all.withoutKey++
			case !strings.HasPrefix(id, copyPrefix):
			case isSpare:
				all.spares[key] = append(all.spares[key], step.Key)
			default:
				all.spares[key] = slices.Clip(all.spares[key])
			}
		}
	})
	return all.spares, all.err
}

// read returns a copy's stored form, or nil. If only a spare is left, it restores the copy, which then lasts for
// as long as the job keeps running.
func (m Memory) read(ctx context.Context, key driver.Key) ([]byte, error) {
	stored, err := m.Run.ReadStepNote(ctx, key)
	if stored != nil || err != nil {
		return stored, err
	}
	copies, err := m.earlierCopies(ctx)
	if m.JobCopies != nil && m.JobCopies.withoutKey > 0 && m.Run.MayHaveLostSteps() {
		return nil, errLacksKeys
	}
	if len(copies[key]) == 0 {
		return nil, err
	}
	// Fences have the same number of digits for centuries.
	latest := slices.MaxFunc(copies[key], compareKeys)
	if stored, err = m.Run.ReadStepNote(ctx, latest); stored == nil {
		return nil, err
	}
	return stored, m.Run.PutStepNote(ctx, &engine.StepNote{Key: key, ListedName: steprecord.NestedOutcomeName, Stored: stored})
}

// deleteSpares deletes a copy's spares.
func (m Memory) deleteSpares(ctx context.Context, key driver.Key) error {
	copies, err := m.earlierCopies(ctx)
	for _, spare := range copies[key] {
		if err := m.Run.DeleteStepNote(ctx, spare); err != nil {
			return err
		}
	}
	return err
}

// KeepForDeadLetter makes all of a job's copies last as long as the dead letter that it's about to become. That
// includes the copies of earlier runs, because the last run may have failed before it came to them.
func (m Memory) KeepForDeadLetter(ctx context.Context) error {
	life := m.Run.DeadLetterLife()
	if life <= engine.StepLife {
		return nil
	}
	keys, err := m.Run.AwaitStepNotes(ctx)
	if err != nil {
		return err
	}
	m.JobCopies = new(JobCopies) // list them again, so that withoutKey counts this run's notes too
	earlier, err := m.earlierCopies(ctx)
	if err != nil {
		return err
	}
	keys = slices.AppendSeq(keys, maps.Keys(earlier))
	keys = slices.DeleteFunc(keys, func(key driver.Key) bool {
		return !strings.HasPrefix(key.ID, copyPrefix) || strings.Contains(key.ID, spareInfix)
	})
	slices.SortFunc(keys, compareKeys)

	var spares []*engine.StepNote
	for _, key := range slices.Compact(keys) {
		stored, err := m.read(ctx, key)
		if err != nil {
			return err
		}
		if stored != nil {
			key.ID += spareInfix + strconv.FormatInt(m.Run.Fence, 10)
			// The failure is stored a little later, and a spare must not expire first.
			spares = append(spares, &engine.StepNote{
				Key: key, ListedName: steprecord.NestedOutcomeName, Stored: stored, Life: engine.Sum(life, m.Run.Settings.MaxLease),
			})
		}
	}
	if len(spares) < m.JobCopies.withoutKey { // the job stays unfinished, which keeps the copies that would get no spare
		return errLacksKeys
	}
	for _, spare := range spares {
		if err := m.Run.PutStepNote(ctx, spare); err != nil {
			return err
		}
	}
	return nil
}
