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

	// answerTime is how long a page waits for the answers about its last keys. A request that waits for a lock goes on.
	answerTime = 200 * time.Millisecond

	// clockSlack is more than the unit of any store's clock.
	clockSlack = time.Second
)

// search finds the keys of one function.
//
// A key that this process runs or postpones leaves the keys that are due. But some are left: those that it cannot read, and
// those that are locked. They stay due for other processes, so there may be any number of them before the next key that
// can run. A round therefore begins after them, and a second pass reviews them, one page in each round:
//
//	earliest                         front                 now
//	| keys that were left ........... | keys that can run . |
//	        ^ review                  ^ main pass
type search struct {
	*resumer
	f *Function

	front  time.Time // zero: no key is known to be left
	review cursor
	found  bool // the review has left a key since it began with the earliest

	reported   map[string]bool // the IDs that were reported as incompatible
	reportedAt time.Time       // since when
}

func (r *resumer) searchOf(f *Function) *search {
	if r.searches[f.Scope] == nil {
		r.searches[f.Scope] = &search{resumer: r, f: f}
	}
	return r.searches[f.Scope]
}

// pass handles the next page of keys. goOn reports whether the round should call it again.
type pass func(context.Context) (goOn bool, err error)

// passes returns the passes of a round.
func (s *search) passes() []pass {
	at := cursor{from: s.front}
	main := func(ctx context.Context) (bool, error) {
		p, err := s.page(ctx, at)
		if p.full && !p.lastLeft.IsZero() && !p.lastLeft.Before(s.front) {
			s.front = p.lastLeft.Add(time.Nanosecond)
		}
		at = at.after(&p)
		return p.full && !p.young, err
	}
	if s.front.IsZero() {
		return []pass{main}
	}
	return []pass{main, s.reviewPage}
}

// reviewPage is the pass over the keys before the front. Within a round, it goes on only while it finds keys that can run.
func (s *search) reviewPage(ctx context.Context) (goOn bool, err error) {
	p, err := s.page(ctx, s.review)
	s.found = s.found || len(p.left) > 0
	switch {
	case p.full:
		s.review = s.review.after(&p)
	case err == nil:
		if !s.found {
			s.front = time.Time{}
		}
		s.review = cursor{}
		s.found = false
	}
	return p.full && p.handled > 0, err
}

// cursor says where a page begins.
type cursor struct {
	from time.Time

	// Keys that are due at the same time have no order, and a driver without [driver.FeatureDueAt] tells no time at all. So a
	// page may begin with keys that the last one has left, and must then be longer.
	left     map[string]bool
	repeated int // how many keys both of the last two pages have left
}

func (c cursor) limit() int { return pageSize + 2*c.repeated }

// after returns the cursor that follows a page.
func (c cursor) after(p *page) cursor {
	if p.last.After(c.from) {
		return cursor{from: p.last, left: p.left}
	}
	next := cursor{from: c.from, left: p.left}
	for id := range p.left {
		if c.left[id] {
			next.repeated++
		}
	}
	return next
}

// page says what has become of the keys of one request.
type page struct {
	full    bool            // there may be more keys
	young   bool            // all keys have become due after Once began
	handled int             // how many keys are not due any more
	left    map[string]bool // the IDs of the others

	last     time.Time // the latest DueAt
	lastLeft time.Time // the same for the keys that were left
}

// page resumes the keys that follow the cursor. It returns an error if the store has not listed them, or has changed none.
func (s *search) page(ctx context.Context, at cursor) (p page, err error) {
	var minIdle time.Duration
	if !s.once.IsZero() { // Once must end, although calls fail again and new ones arrive
		minIdle = time.Since(s.once) - clockSlack
	}
	params := driver.UnfinishedParams{Scope: s.f.Scope, Limit: at.limit(), From: at.from}
	res, err := request.Send(ctx, nil, request.Background, s.store.Unfinished, params, nil)
	if err != nil || len(res.Keys) == 0 {
		return p, err
	}

	p = page{full: len(res.Keys) >= at.limit(), young: true, left: make(map[string]bool)}
	answers := make(chan answer, len(res.Keys))
	asked := 0
	for i := range res.Keys {
		k := &res.Keys[i]
		p.left[k.Key.ID] = true
		if minIdle > 0 && k.Idle < minIdle {
			continue
		}
		p.young = false
		if ctx.Err() == nil && s.resume(ctx, k, answers) {
			asked++
		}
	}

	err = p.await(answers, asked)
	for i := range res.Keys {
		p.note(&res.Keys[i])
	}
	return p, err
}

// await waits for n answers, but not for long. It returns an error if many requests have failed, and none has succeeded.
func (p *page) await(answers <-chan answer, n int) (err error) {
	timer := time.NewTimer(answerTime)
	defer timer.Stop()

	failures := 0
	for ; n > 0; n-- {
		select {
		case a := <-answers:
			if a.handled {
				p.handled++
				delete(p.left, a.id)
			}
			if a.err != nil && !errors.Is(a.err, driver.ErrCorrupt) { // a damaged record says nothing about the store
				failures++
				err = cmp.Or(err, a.err)
			}
		case <-timer.C:
			n = 0
		}
	}
	if p.handled > 0 || failures < pageSize/2 {
		return nil
	}
	return err
}

func (p *page) note(k *driver.UnfinishedKey) {
	if k.DueAt.After(p.last) {
		p.last = k.DueAt
	}
	if p.left[k.Key.ID] && k.DueAt.After(p.lastLeft) {
		p.lastLeft = k.DueAt
	}
}
