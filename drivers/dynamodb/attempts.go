package idemdynamodb

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/smithy-go/middleware"
)

// attemptWatcher is SDK middleware that sees every attempt of a write. The SDK returns only the
// last attempt's error, so "throttled" or "the condition failed" alone doesn't prove that nothing
// was written.
type attemptWatcher struct {
	ambiguous bool // an attempt failed, but may have been applied or may still be
}

// watch is an option for one call of the client. The end of the finalize step is inside the SDK's
// retry loop.
func (w *attemptWatcher) watch(o *dynamodb.Options) {
	o.APIOptions = append(slices.Clip(o.APIOptions), func(stack *middleware.Stack) error {
		return stack.Finalize.Add(w, middleware.After)
	})
}

// ID implements [middleware.FinalizeMiddleware].
func (*attemptWatcher) ID() string { return "idem.AttemptWatcher" }

// HandleFinalize implements [middleware.FinalizeMiddleware].
func (w *attemptWatcher) HandleFinalize(
	ctx context.Context, in middleware.FinalizeInput, next middleware.FinalizeHandler,
) (middleware.FinalizeOutput, middleware.Metadata, error) {
	out, metadata, err := next.HandleFinalize(ctx, in)
	if err != nil && !isRejection(err) {
		w.ambiguous = true
	}
	return out, metadata, err
}

// rejectionCodes are the errors, besides throttling and conflicts, that mean DynamoDB refused a
// write. A 400 status alone proves nothing, because it also accompanies a transaction that's still
// in progress, and a proxy may send it too.
var rejectionCodes = []string{
	"ConditionalCheckFailedException",
	"TransactionCanceledException",
	"ItemCollectionSizeLimitExceededException",
	codeNotFound,
	codeValidation,

	"AccessDeniedException",
	"ExpiredTokenException",
	"IncompleteSignatureException",
	"InvalidSignatureException",
	"MissingAuthenticationTokenException",
	"UnrecognizedClientException",
}

// isRejection reports whether DynamoDB responded that it didn't apply a request.
func isRejection(err error) bool {
	status := httpStatus(err)
	if status >= http.StatusInternalServerError {
		return false
	}
	return status == http.StatusRequestEntityTooLarge || isThrottling(err) || isConflict(err) || slices.Contains(rejectionCodes, errorCode(err))
}

// httpStatus returns 0 if there was no response.
func httpStatus(err error) int {
	var response interface{ HTTPStatusCode() int }
	if errors.As(err, &response) {
		return response.HTTPStatusCode()
	}
	return 0
}
