package programs

import (
	"context"
	"errors"
	"slices"

	"github.com/idem-go/idem"
)

// playJobRound draws what the client of a job does. It rarely repeats an accepted job, which would
// hide a lost one.
func (p *payment) playJobRound(ctx context.Context, s *service) {
	if p.acceptedCents != 0 && p.random.IntN(4) > 0 {
		return
	}
	switch p.random.IntN(6) {
	case 0:
		p.call(ctx, s, 500)
	case 1:
		p.call(ctx, s, 90_000)
	default:
		p.callAndLeave(ctx, s, 1)
	}
}

func (p *payment) enqueue(ctx context.Context, s *service, cents int) {
	err := s.enqueue(ctx, order{p.id, cents})
	p.notef("enqueuing %d cents returned %v", cents, err)

	p.mu.Lock() // the job may be running
	defer p.mu.Unlock()
	p.requested = append(p.requested, cents)
	switch {
	case errors.Is(err, idem.ErrMismatch) && (cents == p.acceptedCents || slices.Min(p.requested) == slices.Max(p.requested)):
		p.breaks("a job's duplicate was rejected")
	case err != nil:
	case p.acceptedCents == 0:
		p.acceptedCents = cents
	case p.acceptedCents != cents:
		p.breaks("a job with another amount was taken for a duplicate")
	}
}
