package idemtest

import (
	"context"
	"fmt"
	"slices"
)

// Status is how far a provider has come with an effect that [TakesTime].
type Status string

// These are the results of [Effect.Status].
const (
	Processing Status = "processing" // it can still succeed, so nothing may report it as paid or as declined
	Succeeded  Status = "succeeded"
	Failed     Status = "failed" // it moved no money
)

// TakesTime declares an effect that's [Processing] after [Effect.Do] returns, like a bank debit, and ends later with
// the given status. Have your provider's send and find functions return an [idem.Waiting] for as long as
// [Effect.Status] says so. For an effect that ends as [Failed], also pass [WantFailure].
//
// The test doesn't wait. The effect ends once a retry has had the chance to ask about it, and the test fails if any
// caller receives a result or a failure before then. See also [Process.Webhook].
func TakesTime(end Status) EffectOption {
	return func(e *Effect) {
		if end != Succeeded && end != Failed {
			e.process.Must(fmt.Errorf("invalid TakesTime(%q); pass idemtest.Succeeded or idemtest.Failed", end))
		}
		e.end = end
	}
}

// Status returns the status of the effect with an ID from [Effect.Do] or [Effect.Find]. It's always [Succeeded]
// without [TakesTime].
func (e *Effect) Status(id string) Status {
	w := e.process.world
	w.mu.Lock()
	defer w.mu.Unlock()
	return e.status(id)
}

// status needs world.mu, unless no process is running.
func (e *Effect) status(id string) Status {
	switch w := e.process.world; {
	case slices.Contains(w.slow.processing, id):
		return Processing
	case e.end == Failed, slices.Contains(w.slow.canceled, id):
		return Failed
	}
	return Succeeded
}

// Cancel makes an effect that's still [Processing] fail, as when you cancel an abandoned payment. It returns the
// effect's status afterward.
func (e *Effect) Cancel(id string) (after Status) {
	p := e.process
	p.world.update(func() {
		slow := &p.world.slow
		if i := slices.Index(slow.processing, id); i >= 0 && p.waitUntilRunnable() == nil {
			p.logf("%s is canceled", id)
			slow.processing, slow.canceled = slices.Delete(slow.processing, i, i+1), append(slow.canceled, id)
		}
		after = e.status(id)
	})
	return after
}

// Webhook declares the handler for a provider's events, which usually calls [idem.Operation.Wake]. A new process
// receives the ID of each effect that [TakesTime] once it ends, and the test fails if the handler then returns an
// error, or wakes nothing. Further schedules deliver the event early, late, twice, and never.
func (p *Process) Webhook(handle func(ctx context.Context, id string) error) { p.webhook = handle }

// webhookTiming says when a schedule delivers a provider's events. The zero value means as each effect ends.
type webhookTiming string

const (
	earlyWebhook    webhookTiming = "early"    // before Do returns, and never again
	lateWebhook     webhookTiming = "late"     // after the call's outcome is stored
	repeatedWebhook webhookTiming = "repeated" // twice as the effect ends, and late too
	lostWebhook     webhookTiming = "lost"
)

// slowEffects tracks the effects that take time, by their IDs. world.mu guards it.
type slowEffects struct{ processing, canceled, ended []string }

// webhookSchedules returns nothing unless the run without faults delivered an event.
func webhookSchedules(baseline *world) (all []faultSchedule) {
	if len(baseline.slow.ended) > 0 && baseline.processes[0].webhook != nil {
		for _, timing := range []webhookTiming{earlyWebhook, lateWebhook, repeatedWebhook, lostWebhook} {
			all = append(all, faultSchedule{webhook: timing})
		}
	}
	return all
}

func (w *world) processingEffects() (ids []string) {
	w.update(func() { ids = slices.Clone(w.slow.processing) })
	return ids
}

// countFailed returns how many of an effect's occurrences ended as Failed. No process may be running.
func (w *world) countFailed(e *Effect) (n int) {
	for _, o := range w.occurrences {
		if o.Name == e.name && e.status(o.ID) == Failed {
			n++
		}
	}
	return n
}

// checkNothingIsProcessing reports a final response that's premature.
func (w *world) checkNothingIsProcessing(a response) {
	ids := w.processingEffects()
	if len(ids) == 0 || a.status != statusSucceeded && a.status != statusFailed {
		return
	}
	verb := map[responseStatus]string{statusSucceeded: "succeeded", statusFailed: "failed"}[a.status]
	w.addProblem(problem{
		"the call " + verb + " while " + ids[0] + " was still processing",
		"Return &idem.Waiting{ID: id} from send and find until the provider has finished. To give up on a payment that can still " +
			"succeed, cancel it first, and report a decline only if that worked.",
	})
}

// endEffects has the provider finish those of the effects that are still processing, and delivers their events.
func (w *world) endEffects(ids []string) (anyEnded bool) {
	for _, id := range ids {
		if !slices.Contains(w.processingEffects(), id) {
			continue
		}
		anyEnded = true
		w.update(func() {
			w.slow.processing = slices.DeleteFunc(w.slow.processing, func(other string) bool { return other == id })
			w.slow.ended = append(w.slow.ended, id)
			w.timeline = append(w.timeline, "provider   finishes "+id)
		})
		switch w.schedule.webhook {
		case "":
			w.checkWebhook(w.deliverWebhook(id))
		case repeatedWebhook:
			w.deliverWebhook(id)
			w.deliverWebhook(id)
		case earlyWebhook, lateWebhook, lostWebhook:
		}
	}
	return anyEnded
}

// deliverWebhook returns the process that handled the event, or nil if the service has no handler.
func (w *world) deliverWebhook(id string) (*Process, response) {
	if w.processes[0].webhook == nil {
		return nil, response{}
	}
	p := w.newProcess()
	w.update(func() { p.logf("receives the webhook for %s", id) })
	a, _ := w.runProcess(p, func(ctx context.Context, _ Call) response { return response{err: p.webhook(ctx, id)} })
	return p, a
}

// checkWebhook checks a handler in the run without faults, where the call is known to be waiting.
func (w *world) checkWebhook(p *Process, a response) {
	const remedy = "Call Operation.Wake with the name that you passed to Wrap, and the key of the call that made the payment."
	switch {
	case p == nil || w.schedule != (faultSchedule{}) || w.restorableStore != nil || len(w.slow.ended) > 1:
	case a.err != nil:
		w.addProblem(problem{"the webhook failed with " + truncateForLog(a.err.Error()), remedy})
	case !p.reachedStore():
		w.addProblem(problem{"the webhook did not wake the call", remedy})
	}
}

// deliverEarlyWebhook suspends the process that just began an effect, while another one receives its event.
func (p *Process) deliverEarlyWebhook(id string) {
	w := p.world
	if w.schedule.webhook != earlyWebhook || !slices.Contains(w.processingEffects(), id) {
		return
	}
	w.update(func() { p.suspended = true })
	defer w.update(func() { p.suspended = false })
	w.waitUntil(func() bool { return p.activeRequests == 0 })
	w.deliverWebhook(id)
}

func (w *world) deliverLateWebhooks() {
	if w.schedule.webhook == lateWebhook || w.schedule.webhook == repeatedWebhook {
		for _, id := range w.slow.ended {
			w.deliverWebhook(id)
		}
	}
}

// retry sends the client's call again. If that leaves it waiting for effects that began earlier, they end, and
// Resume has its turn. That's progress, so such a retry doesn't count toward maxRetries.
func (w *world) retry(p *Process) (_ response, waited bool) {
	earlier := w.processingEffects()
	a := w.sendCall(p)
	w.checkReportedFailure()
	if a.status != statusRetry || len(w.problems) > 0 || !w.endEffects(earlier) {
		return a, false
	}
	if len(w.processes[0].resumedOperations) > 0 {
		w.runResume(w.newProcess())
	}
	return a, true
}

// retryWhileProcessing continues a call without faults until it has waited for all of its effects.
func (w *world) retryWhileProcessing(a response) response {
	for waited := false; a.status == statusRetry && len(w.problems) == 0 && (waited || len(w.processingEffects()) > 0); {
		if len(w.slow.ended) > maxSlowEffects {
			break
		}
		a, waited = w.retry(w.newProcess())
	}
	return a
}

// maxSlowEffects ends the test of a function that begins a new effect in every run.
const maxSlowEffects = 100
