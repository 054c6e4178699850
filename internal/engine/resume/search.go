package resume

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine/request"
)

const (
	pageSize = 50 // how many keys of a function are handled before those of the next function

	// updateResultTimeout is how long handlePage waits for the updates of the last keys of a page. An update that is still waiting for
	// a lock then continues in the background.
	updateResultTimeout = 200 * time.Millisecond

	// storeClockTolerance is longer than the resolution of any store's clock.
	storeClockTolerance = time.Second
)

// dueKeyScanner finds the due keys of one function.
//
// A key that this process runs or postpones is no longer due. But some keys are skipped: those that it cannot read, and those that
// are locked. They stay due for other processes, so there may be any number of them before the next key that can run. The main pass
// of a round therefore begins after them, and a second pass rescans them, one page in each round:
//
//	earliest                  mainPassMinDueAt             now
//	| keys that were skipped ........ | keys that can run . |
//	        ^ rescan                  ^ main pass
type dueKeyScanner struct {
	*resumer
	function *Function

	mainPassMinDueAt    time.Time // zero if no key is known to be skipped
	rescanCursor        pageCursor
	rescanHasSkippedKey bool // the current rescan has had to skip a key again

	reportedIncompatible map[string]bool // the IDs that were reported as incompatible
	reportsClearedAt     time.Time       // when reportedIncompatible was last cleared
}

func (r *resumer) scannerFor(f *Function) *dueKeyScanner {
	if r.scanners[f.Scope] == nil {
		r.scanners[f.Scope] = &dueKeyScanner{resumer: r, function: f}
	}
	return r.scanners[f.Scope]
}

// pageHandler handles the next page of a pass over the due keys. goOn reports whether the round should call it again.
type pageHandler func(context.Context) (goOn bool, err error)

// passesForRound returns the passes of a round.
func (s *dueKeyScanner) passesForRound() []pageHandler {
	at := pageCursor{minDueAt: s.mainPassMinDueAt}
	main := func(ctx context.Context) (bool, error) {
		p, err := s.handlePage(ctx, at)
		if p.full && !p.lastSkippedDueAt.IsZero() && !p.lastSkippedDueAt.Before(s.mainPassMinDueAt) {
			s.mainPassMinDueAt = p.lastSkippedDueAt.Add(time.Nanosecond)
		}
		at = at.nextAfter(&p)
		return p.full && !p.allDueAfterOnceStarted, err
	}
	if s.mainPassMinDueAt.IsZero() {
		return []pageHandler{main}
	}
	return []pageHandler{main, s.rescanSkippedKeys}
}

// rescanSkippedKeys is the pass over the keys before mainPassMinDueAt. Within a round, it continues only while it finds keys that can run.
func (s *dueKeyScanner) rescanSkippedKeys(ctx context.Context) (goOn bool, err error) {
	p, err := s.handlePage(ctx, s.rescanCursor)
	s.rescanHasSkippedKey = s.rescanHasSkippedKey || len(p.skipped) > 0
	switch {
	case p.full:
		s.rescanCursor = s.rescanCursor.nextAfter(&p)
	case err == nil:
		if !s.rescanHasSkippedKey {
			s.mainPassMinDueAt = time.Time{}
		}
		s.rescanCursor = pageCursor{}
		s.rescanHasSkippedKey = false
	}
	return p.full && p.handledCount > 0, err
}

// pageCursor says where a page begins.
type pageCursor struct {
	minDueAt time.Time

	// Keys that are due at the same time have no order, and a driver without [driver.FeatureDueAt] reports no due time at all. So a
	// page may begin with keys that the previous page has skipped, and must then be longer.
	skipped      map[string]bool
	skippedTwice int // how many keys both of the last two pages have skipped
}

func (c pageCursor) limit() int { return pageSize + 2*c.skippedTwice }

// nextAfter returns the cursor that follows a page.
func (c pageCursor) nextAfter(p *pageResult) pageCursor {
	if p.lastDueAt.After(c.minDueAt) {
		return pageCursor{minDueAt: p.lastDueAt, skipped: p.skipped}
	}
	next := pageCursor{minDueAt: c.minDueAt, skipped: p.skipped}
	for id := range p.skipped {
		if c.skipped[id] {
			next.skippedTwice++
		}
	}
	return next
}

// pageResult says what happened to the keys of one page.
type pageResult struct {
	full                   bool            // there may be more keys
	allDueAfterOnceStarted bool            // all keys have become due after Once began
	handledCount           int             // how many keys are not due any more
	skipped                map[string]bool // the IDs of the keys that are still due

	lastDueAt        time.Time // the latest DueAt
	lastSkippedDueAt time.Time // the latest DueAt of a skipped key
}

// handlePage resumes the keys that follow the cursor. It returns an error if the store has not listed them, or has changed none.
func (s *dueKeyScanner) handlePage(ctx context.Context, at pageCursor) (p pageResult, err error) {
	var minIdle time.Duration
	// Once must end even though calls fail again and new ones arrive, so it skips the keys that became due after it began.
	if !s.onceStartedAt.IsZero() {
		minIdle = time.Since(s.onceStartedAt) - storeClockTolerance
	}
	params := driver.UnfinishedParams{Scope: s.function.Scope, Limit: at.limit(), From: at.minDueAt}
	res, err := request.Send(ctx, nil, request.Background, s.store.Unfinished, params, nil)
	if err != nil || len(res.Keys) == 0 {
		return p, err
	}

	p = pageResult{full: len(res.Keys) >= at.limit(), allDueAfterOnceStarted: true, skipped: make(map[string]bool)}
	results := make(chan updateResult, len(res.Keys))
	asked := 0
	for i := range res.Keys {
		k := &res.Keys[i]
		p.skipped[k.Key.ID] = true
		if minIdle > 0 && k.Idle < minIdle {
			continue
		}
		p.allDueAfterOnceStarted = false
		if ctx.Err() == nil && s.handleDueKey(ctx, k, results) {
			asked++
		}
	}

	err = p.awaitUpdates(results, asked)
	for i := range res.Keys {
		p.trackDueTime(&res.Keys[i])
	}
	return p, err
}

// awaitUpdates waits for n results, for at most updateResultTimeout. It returns an error if many updates have failed, and no update
// has succeeded.
func (p *pageResult) awaitUpdates(results <-chan updateResult, n int) (err error) {
	timer := time.NewTimer(updateResultTimeout)
	defer timer.Stop()

	failures := 0
	for ; n > 0; n-- {
		select {
		case a := <-results:
			if a.handled {
				p.handledCount++
				delete(p.skipped, a.keyID)
			}
			if a.err != nil && !errors.Is(a.err, driver.ErrCorrupt) { // a damaged record says nothing about the store
				failures++
				err = cmp.Or(err, a.err)
			}
		case <-timer.C:
			n = 0
		}
	}
	if p.handledCount > 0 || failures < pageSize/2 {
		return nil
	}
	return err
}

func (p *pageResult) trackDueTime(k *driver.UnfinishedKey) {
	if k.DueAt.After(p.lastDueAt) {
		p.lastDueAt = k.DueAt
	}
	if p.skipped[k.Key.ID] && k.DueAt.After(p.lastSkippedDueAt) {
		p.lastSkippedDueAt = k.DueAt
	}
}
