package failure

import "slices"

// keyConflictCodes are the codes with which providers say that they have seen an idempotency key with
// other parameters.
var keyConflictCodes = []string{
	"idempotency_error",                                                                                            // Stripe
	"IdempotentParameterMismatch", "IdempotentParameterMismatchException", "IdempotencyParameterMismatchException", // AWS
	"DUPLICATE_REQUEST_ID", // PayPal
}

// IsKeyConflict reports whether err says that a provider has seen the idempotency key of a request
// before. That proves an earlier request, and says nothing about its outcome.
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
