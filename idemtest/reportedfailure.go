package idemtest

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/errs"
)

// WithFailureStatus lists the statuses that tell a customer that an [HTTP] call failed, such as 402,
// and 500 if your client then shows an error. A customer who's told that pays another way, so a
// schedule fails if any caller receives one of them and an effect has happened or Resume makes it
// happen. Effects that are undone or declared [MayRemain] don't count.
//
// The option also adds the two faults that most often cause such a response. One is a [Panic] after
// each effect, so include your recovery middleware in the handler. Under [WantFailure], the other is an
// [Outage] that keeps the failure from being stored, which matters only if your simulated provider can
// decline one run and accept the next. A panic in a goroutine that your function starts would end the
// test, so pass [Without](Panic) if you call effects there.
//
// By default, the client retries after a 5xx, and only its last response has to match the effects.
func WithFailureStatus(statuses ...int) Option {
	return func(c *config) error {
		const highest = 599
		if len(statuses) == 0 || slices.Min(statuses) < http.StatusBadRequest || slices.Max(statuses) > highest {
			return fmt.Errorf("invalid WithFailureStatus(%v); pass one or more statuses from 400 to %d", statuses, highest)
		}
		c.failureStatuses = append(c.failureStatuses, statuses...)
		return nil
	}
}

// WithFailureError is [WithFailureStatus] for [Func] and [Do]. Have isFailure report whether your
// caller would tell a customer that the call failed, for example by checking a gRPC code. The client
// doesn't retry after such an error.
//
// A server that doesn't recover from a handler's panic would end the test, so give it an interceptor
// that does, or pass [Without](Panic). A function with idem.UntilDone needs neither.
func WithFailureError(isFailure func(error) bool) Option {
	return func(c *config) error {
		if isFailure == nil {
			return errors.New("WithFailureError: function must not be nil")
		}
		c.isFailureError = isFailure
		return nil
	}
}

func (c *config) knowsFailures() bool { return c.failureStatuses != nil || c.isFailureError != nil }

// checkFailureOptionFits rejects an option that would never match the call's responses.
func (c *config) checkFailureOptionFits(call Call) error {
	switch {
	case c.failureStatuses != nil && !call.isHTTP:
		return errors.New("WithFailureStatus works only with idemtest.HTTP; use WithFailureError for Func or Do")
	case c.isFailureError != nil && (call.isHTTP || call.isBrokerDelivery):
		return errors.New("WithFailureError works only with idemtest.Func or Do; use WithFailureStatus for HTTP")
	}
	return nil
}

// noteReportedFailure remembers a response that the test counts as a failure, and makes it final if
// it's an error.
func (w *world) noteReportedFailure(a response) response {
	isError := a.err != nil && w.isFailureError != nil && w.isFailureError(a.err)
	if isError {
		a.status = statusFailed
	}
	if isError || slices.Contains(w.failureStatuses, a.code) {
		w.update(func() { w.reportedFailure = cmp.Or(w.reportedFailure, truncateForLog(a.String())) })
	}
	return a
}

// checkReportedFailure finds out what happens if the caller who was told of a failure never returns.
// That caller may have been a duplicate, so no process may still be running.
func (w *world) checkReportedFailure() {
	var told string
	w.update(func() { told, w.reportedFailure = w.reportedFailure, "" })
	if told == "" {
		return
	}

	if len(w.processes[0].resumedOperations) > 0 {
		w.runResume(w.newProcess())
	}
	for _, e := range w.leftoverEffects() {
		w.addProblem(problem{
			"a caller was told of a failure (" + told + "), but " + e.name + " happened",
			"Wrap the function with idem.UntilDone, report a failure only for an *idem.ReplayedError, and ask for a retry after any other " +
				"error, as idemhttp.WriteError does. If the effect is harmless, declare it MayRemain. In a running service, first see " +
				"https://github.com/idem-go/idem/blob/main/docs/how-to/move-to-untildone.md",
		})
	}
}

// errInjectedPanic is the value of a [Panic].
var errInjectedPanic = errors.New("idemtest: simulated panic")

// errOutcomeNotStored wraps ErrInvalid so that the engine gives up immediately, as it would after an
// outage that lasts a lease.
var errOutcomeNotStored = errs.Wrapf(driver.ErrInvalid, "idemtest: simulated outage of the store")

// faultsAfterEffect returns the faults that an effect injects itself once it happened.
func (c *config) faultsAfterEffect() []Fault {
	if c.knowsFailures() {
		return []Fault{Timeout, Panic}
	}
	return []Fault{Timeout}
}

// cannotStoreOutcome reports whether an [Outage] keeps the process from storing key's outcome.
func (p *Process) cannotStoreOutcome(key driver.Key) (down bool) {
	w := p.world
	if !w.knowsFailures() || !w.wantFailure || w.isJobLastErrorKey(key) || !p.holdsLeaseAndNoTx() {
		return false
	}

	begins := p.scheduledFaultAt("during "+p.uniquePointName("the record"+stepOrJobLabel(key)), Outage) == Outage
	w.update(func() {
		if begins {
			p.unstorableKeys = append(p.unstorableKeys, key)
		}
		down = slices.Contains(p.unstorableKeys, key)
	})
	return down
}
