// Package timeouts checks what a retry receives when a router's timeout middleware runs next to
// idem's. It tries both orders under every guarantee, with each way that a handler can end before
// and after the timeout.
//
// It imports no router and no database, so that an adapter's module can run it without requiring
// them.
package timeouts

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/idem-go/idem"
)

// Router describes a router and its timeout middleware.
type Router struct {
	// Serve starts a server on loopback whose route [Path] calls p.Handle, and returns its URL. The
	// timeout middleware must wait longer than any test, and receive the context from p.Limit.
	Serve func(t *testing.T, p *Payment) (url string)

	// Waits is true if the timeout middleware responds only once the handler has returned.
	Waits bool
	// OnlyOutside is true if the manual forbids the timeout middleware inside idem's.
	OnlyOutside bool
	// Loses reports whether the adapter can't tell what the handler sent after an outer timeout.
	// The retry must then be refused. If Loses is nil, nothing may be lost.
	Loses func(Ending) bool
	// Skips lists the endings that the router can't express, or that its adapter documents as
	// unsafe.
	Skips func(Ending) bool
}

// Run checks every combination on the router.
func (r Router) Run(t *testing.T) {
	t.Helper()
	for _, guarantee := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce, idem.ExactlyOnce} {
		for _, ending := range endings {
			if r.Skips != nil && r.Skips(ending) {
				continue
			}
			t.Run(fmt.Sprintf("%v/%s", guarantee, ending.Name), func(t *testing.T) {
				t.Parallel()
				r.checkOutside(t, scenario{guarantee: guarantee, ending: ending, timeoutIsOutside: true})
				if !r.OnlyOutside {
					r.checkInside(t, scenario{guarantee: guarantee, ending: ending})
				}
			})
		}
	}
	r.RunWithOwnTransaction(t)
}

// RunWithTwoTimeouts checks that the handler doesn't run twice at once if Serve adds another
// timeout inside idem's middleware, and both give up.
func (r Router) RunWithTwoTimeouts(t *testing.T) {
	t.Helper()
	for _, guarantee := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce} {
		s := scenario{guarantee: guarantee, ending: endings[0], timeoutIsOutside: true, isLate: true, outlastsRetry: true}
		if got := r.pay(t, s); got.retry.status != http.StatusConflict || got.runs != 1 {
			t.Errorf("%v: got %+v, want a 409 while the first run is still going", guarantee, got)
		}
	}
}

// checkInTime checks a request that finishes before the timeout, and returns its result.
func (r Router) checkInTime(t *testing.T, s scenario) result {
	t.Helper()
	got := r.pay(t, s)
	wantNoMadeUpSuccess(t, s, got)
	if s.ending.succeeds() && (!got.retry.replayed || got.runs != 1) {
		t.Errorf("%v: got %+v, want one run and a replay", s, got)
	}
	return got
}

func (r Router) checkOutside(t *testing.T, s scenario) {
	t.Helper()
	inTime := r.checkInTime(t, s)
	s.isLate = true
	late := r.pay(t, s)
	wantNoMadeUpSuccess(t, s, late)

	switch {
	case s.guarantee == idem.ExactlyOnce:
		if late.retry.replayed || late.runs != 2 {
			t.Errorf("%v: got %+v, want a rollback and a second run", s, late)
		}
	case r.Loses != nil && r.Loses(s.ending):
		if late.retry.status != http.StatusConflict || late.runs != 1 {
			t.Errorf("%v: got %+v, want one run and a 409", s, late)
		}
	case late.retry.status != inTime.retry.status || late.retry.replayed != inTime.retry.replayed || late.runs != inTime.runs:
		t.Errorf("%v: got %+v, want the same retry as without a timeout: %+v", s, late, inTime)
	}
}

func (r Router) checkInside(t *testing.T, s scenario) {
	t.Helper()
	r.checkInTime(t, s)
	s.isLate = true
	s.outlastsRetry = !r.Waits
	late := r.pay(t, s)
	wantNoMadeUpSuccess(t, s, late)

	if !r.Waits && s.guarantee != idem.ExactlyOnce && (late.retry.status != http.StatusConflict || late.runs != 1) {
		t.Errorf("%v: got %+v, want a 409 while the first run is still going", s, late)
	}
}

func wantNoMadeUpSuccess(t *testing.T, s scenario, got result) {
	t.Helper()
	if got.retry.status >= http.StatusBadRequest || got.retry.status == statusBrokenConnection {
		return
	}
	if !s.ending.succeeds() || got.retry.status != s.ending.sentStatus() || strings.TrimSpace(got.retry.body) != s.ending.Body {
		t.Errorf("%v: the retry received a success that the handler didn't send: %+v", s, got)
	}
}
