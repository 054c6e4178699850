package failure

import "slices"

// keyConflictCodes are the codes that providers return when an idempotency key is reused with
// different parameters.
var keyConflictCodes = []string{
	"idempotency_error",                                                                                            // Stripe
	"IdempotentParameterMismatch", "IdempotentParameterMismatchException", "IdempotencyParameterMismatchException", // AWS
	"DUPLICATE_REQUEST_ID", // PayPal
}

// IsKeyConflict reports whether err means that a provider already saw the request's idempotency
// key. That proves there was an earlier request, but says nothing about its outcome.
func IsKeyConflict(err error) bool {
	for _, part := range flattenErrors(err) {
		for _, code := range stringsAtPaths(part, "Type", "ErrorCode()", "Code()", "Name", "Details.Issue") {
			if slices.Contains(keyConflictCodes, code) {
				return true
			}
		}
	}
	return false
}
