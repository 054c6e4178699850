package idemhttp

import (
	"context"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/internal/chain"
)

// replaceDeclinedRun discards the response of a run whose commit was declined, and returns a run whose handler seems to have
// returned err instead. See handler.RunWithDecline.
func (x *handlerRun) replaceDeclinedRun(ctx context.Context, err error) *handlerRun {
	x.rec.discard()
	failed := &handlerRun{middleware: x.middleware, Context: ctx, uri: x.uri, isRecording: true, key: x.key, adapterLink: x.adapterLink}
	failed.request = x.request.WithContext(failed)
	failed.rec = newRecorder(x.rec.w, x.maxResponse, true)

	link := x.adapterLink
	if link != nil && x.routerRespondsTo(err) {
		link.End = chain.End{Errors: chain.Returned(err), Declined: true}
		link.Answered = false
		failed.rec.endWithoutSending()
		return failed
	}
	if link != nil {
		link.End = chain.End{}
		link.Answered = true
	}
	failed.writeFailure(&failed.rec, failed.request, err)
	return failed
}

// routerRespondsTo reports whether the router, rather than this package, writes the response for the error of a declined commit.
func (x *handlerRun) routerRespondsTo(err error) bool {
	switch {
	case x.handlerReturnedNil.Load(): // the router never sees the errors of a HandlerFunc
		return false
	case x.adapterLink.Render != nil:
		return true
	}
	// gin's handlers can't return errors, so a FailureRenderer is the only way to respond unless earlier middleware reads c.Errors.
	return x.adapterLink.CollectsErrors && (x.renderer == nil || x.op.Classify(err) != idem.KindDomain)
}
