package apitest_test

import (
	"errors"
	"testing"

	"github.com/idem-go/idem"
)

func TestMethodsThatReturnAnErrorRejectAnInvalidOperation(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	for kind, op := range map[string]*idem.Operation{"nil": nil, "zero": {}} {
		_, withErr := op.With()
		_, _, inspectErr := op.Inspect(ctx, "k")
		var unknownErr error
		for _, err := range op.Unknown(ctx) {
			unknownErr = err
		}
		for method, err := range map[string]error{
			"With":       withErr,
			"Verify":     op.Verify(ctx),
			"Drain":      op.Drain(ctx),
			"Resume":     op.Resume(ctx),
			"ResumeOnce": op.ResumeOnce(ctx),
			"Inspect":    inspectErr,
			"Unknown":    unknownErr,
			"Resolve":    op.Resolve(ctx, "k", idem.NotRun()),
			"Correct":    op.Correct(ctx, "k", idem.NotRun()),
			"Forget":     op.Forget(ctx, "k"),
		} {
			if !errors.Is(err, idem.ErrConfig) {
				t.Errorf("%s of a %s operation returned %v, want ErrConfig", method, kind, err)
			}
		}
	}
}
