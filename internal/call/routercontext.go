package call

import (
	"context"

	"github.com/idem-go/idem/internal/driverkit/enlist"
	"github.com/idem-go/idem/internal/engine"
)

// hiddenRun finds the run of a handler that passed gin's or Fiber's own context instead of the
// request's context, which carries the run. It returns nil if ctx itself carries a run, or if
// there's no unfinished run behind ctx. A finished run counts behind gin's c.Copy(), so that a
// goroutine receives the same answer whether or not it outlasts its handler.
//
// Use the run only to refuse a call. The router's context hides the current step too, so keys
// derived from the run would merge different payments.
func hiddenRun(ctx context.Context) *engine.Run {
	run, _ := enlist.FindRun(ctx).(*engine.Run)
	if run == nil || engine.FromContext(ctx) != nil || run.Ended() && !enlist.IsRouterCopy(ctx) {
		return nil
	}
	return run
}

// scopesHiddenByRouter returns the principal and scopes that are missing from [outerScopes] because
// this call, or one around it, received the router's own context.
func scopesHiddenByRouter(ctx context.Context) []string {
	if run := engine.FromContext(ctx); run != nil {
		return callOfRun(run).Config.HiddenScopes
	}
	if hidden := hiddenRun(ctx); hidden != nil {
		return outerScopes(hidden)
	}
	return nil
}

// CheckHiddenTransaction refuses work that would take effect even if the transaction that ctx hides
// rolls back.
func CheckHiddenTransaction(ctx context.Context) error {
	if run := hiddenRun(ctx); run != nil && enlist.HiddenTransaction(ctx) != nil {
		return callOfRun(run).RefuseAsUnsafe(ctx, hiddenTransactionHazardText)
	}
	return nil
}

const (
	hiddenTransactionHazardText = "a job, an ExactlyOnce call, or Forget received the router's own context, " +
		"so it would take effect even if the handler's transaction rolls back" + passContextText + seeOwnContextText
	hiddenPurposeHazardText = "an idem client received the router's own context, so each run would send a new key and repeat the effect" +
		passContextText + ", with a different idem.ContextWithPurpose for each payment" + seeOwnContextText
	hiddenPrincipalHazardText = "nested call has no scope, so principals can receive each other's outcomes; " +
		"if the key is unique across principals, pass WithUniqueKeys, which keeps your keys; otherwise use " +
		"WithScope (JoinKey for a job), which lets earlier calls run again" + seeOwnContextText

	passContextText   = "; pass the context that idem gave your innermost step, call, or handler"
	seeOwnContextText = " (see https://github.com/idem-go/idem/blob/main/docs/how-to/serve-http.md#if-you-pass-the-routers-own-context)"
)
