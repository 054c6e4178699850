package idemsql

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/internal/base/diskmap"
	"github.com/idem-go/idem/internal/driverkit/moving"
	"github.com/idem-go/idem/internal/format/identity"
)

const (
	// linkLead is how long before its step's outcome a link is usually written. It affects only speed.
	linkLead = time.Minute
	// maxLinkQueries is for how many calls an export asks the server, before it reads all links instead.
	maxLinkQueries = 2000
)

// linkIndex joins step links to the records that an export reads. Their keys are hashes, so the two come
// in unrelated orders.
type linkIndex struct {
	db        *database
	space     moving.Space
	since     time.Time
	yieldMark func(driver.Entry) error // called when the links are first read

	// known has each link under its step's key, and an empty value under its call's key and generation.
	// It's nil until a record needs it.
	known   *diskmap.Map
	hasAll  bool // otherwise, it has only recent links
	queries int
}

func (x *linkIndex) close() {
	if x.known != nil {
		_ = x.known.Close() // it only frees temporary files
	}
}

func (x *linkIndex) loadOnce(ctx context.Context) error {
	if x.known != nil {
		return nil
	}
	return x.load(ctx, x.since)
}

// load reads the links of the steps that finished since the given time.
func (x *linkIndex) load(ctx context.Context, since time.Time) error {
	isFirstLoad := x.known == nil
	x.close()
	x.known, x.hasAll = diskmap.New(), since.IsZero()
	links := tableScan{
		db: x.db, ranges: []scopeRange{onlyScope(stepLinkScope)}, columns: "coalesce(purge_at, 0), format, ended_at, token, outcome",
		targets: func(r *scannedRow) []any { return []any{&r.purgeAt, &r.Format, &r.EndedAt, &r.Token, &r.Outcome} },
	}
	if !x.hasAll {
		links.filter = endedSince(since.Add(-linkLead))
	}
	return links.each(ctx, func(r *scannedRow) error {
		review, isLink := row.ReviewTime(r.purgeAt)
		parts, _ := identity.SplitParts(string(r.Outcome))
		if !isLink || len(parts) != 6 {
			return nil // the next store makes its own erase tasks
		}
		call, step := driver.Key{Scope: parts[0], ID: parts[1]}, driver.Key{Scope: parts[4], ID: parts[5]}
		if step != r.key {
			return x.add(call, parts[2], step, identity.JoinParts(parts[0], parts[1], parts[2], parts[3], strconv.FormatInt(review, 10)))
		}
		if !isFirstLoad || !x.space.Has(call.Scope) {
			return nil
		}
		mark := driver.Entry{Key: call, Format: int(r.Format), End: row.Time(r.EndedAt.Int64), CommitMark: true}
		mark.Generation, _ = strconv.ParseInt(parts[2], 10, 64)
		copy(mark.Token[:], r.Token)
		return x.yieldMark(mark)
	})
}

// add checks both keys, because the commit record of a StepOn may be in another key space than its call.
func (x *linkIndex) add(call driver.Key, generation string, step driver.Key, link string) (err error) {
	if x.space.Has(call.Scope) {
		err = x.known.Put(identity.JoinParts(call.Scope, call.ID, generation), nil)
	}
	if x.space.Has(step.Scope) {
		err = cmp.Or(err, x.known.Put(identity.JoinParts(step.Scope, step.ID), []byte(link)))
	}
	return err
}

// addTo sets the fields of an entry that depend on links.
func (x *linkIndex) addTo(ctx context.Context, e *driver.Entry) (err error) {
	switch isStep := x.space.HasSteps(e.Key.Scope); {
	case e.State != driver.StateCompleted && !isStep:
		e.HasSteps, err = x.hasSteps(ctx, e.Key, e.Generation)
	case e.State != driver.StateCompleted:
	case isStep, e.Guarantee == driver.ExactlyOnce && identity.IsUUID(e.Key.ID): // or it may be the commit record of a StepOn
		err = x.addToStep(ctx, e)
	}
	return err
}

func (x *linkIndex) addToStep(ctx context.Context, e *driver.Entry) error {
	if err := x.loadOnce(ctx); err != nil {
		return err
	}
	link, found, err := x.known.Get(identity.JoinParts(e.Key.Scope, e.Key.ID))
	// A step with a link never expires on its own, so this one's link may be older than it is.
	if err == nil && !found && !x.hasAll && e.Retention == driver.RetainForever {
		if err := x.load(ctx, time.Time{}); err != nil {
			return err
		}
		return x.addToStep(ctx, e)
	}
	if parts, ok := identity.SplitParts(string(link)); ok {
		e.Step = &driver.StepOf{Key: driver.Key{Scope: parts[0], ID: parts[1]}, Name: parts[3]}
		e.Step.Generation, _ = strconv.ParseInt(parts[2], 10, 64)
		review, _ := strconv.ParseInt(parts[4], 10, 64)
		e.Retention = max(row.Time(review).Sub(e.End), time.Microsecond)
	}
	return err
}

func (x *linkIndex) hasSteps(ctx context.Context, call driver.Key, generation int64) (found bool, err error) {
	if x.queries++; !x.hasAll && x.queries > maxLinkQueries {
		if err := x.load(ctx, time.Time{}); err != nil {
			return false, err
		}
	}
	if x.hasAll {
		_, found, err = x.known.Get(identity.JoinParts(call.Scope, call.ID, strconv.FormatInt(generation, 10)))
		return found, err
	}
	err = x.db.retryRead(ctx, func() error {
		links, err := x.db.poolExecutor().stepLinksOfGeneration(ctx, call, generation)
		found = slices.ContainsFunc(links, func(l stepLink) bool { return l.Key == call && l.stepKey != l.rowKey })
		return err
	})
	if err != nil {
		return false, x.db.wrapError("export", err)
	}
	return found, nil
}
