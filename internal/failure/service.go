package failure

import (
	"net/textproto"
	"reflect"
	"regexp"
	"slices"
	"strconv"
)

// httpOrRPCKind classifies an error response from an HTTP or gRPC service.
func httpOrRPCKind(err error) Kind {
	if hasTransientCode(err) {
		return Unavailable
	}

	status := httpStatus(err)
	if status == 0 {
		return rpcKind(err)
	}
	if hasRetryHeader(err) {
		return Unavailable
	}
	return httpKind(status)
}

// httpKind classifies an HTTP status of 400 or above.
func httpKind(status int) Kind {
	switch {
	case status >= 500, status == 408, status == 425, status == 429, status == 499:
		return Unavailable
	case status == 401, status == 403, status == 409, status == 423:
		return Other // whether credentials or a conflict will change depends on the service
	}
	return Rejected
}

// httpStatusPaths are the places where clients keep a response's HTTP status.
var httpStatusPaths = []string{
	"HTTPStatusCode()", "StatusCode()", "HTTPCode()", "HTTPStatus()",
	"HTTPStatusCode", "HttpStatusCode", "StatusCode", "HTTPStatus",
	"Response.StatusCode", "LastResponse.StatusCode", "ErrStatus.Code",
}

// httpStatusInTextPattern matches Stripe's and Twilio's errors for a response that isn't JSON, such
// as a load balancer's error page.
var httpStatusInTextPattern = regexp.MustCompile(
	`^(?:[Cc]ouldn't deserialize JSON \(response status|error decoding the response for an HTTP error code): ([45]\d\d)`)

// httpStatus returns the status from 400 to 599 that err carries, or 0.
func httpStatus(err error) int {
	if match := httpStatusInTextPattern.FindStringSubmatch(clientErrorText(err)); match != nil {
		status, _ := strconv.Atoi(match[1]) // it has three digits
		return status
	}

	// Only the packages below keep an HTTP status in Code or Status. Elsewhere, those fields may
	// hold a bank's reason for declining a card.
	paths := httpStatusPaths
	switch {
	case DeclaredIn(err, "google.golang.org/api"):
		paths = []string{"Code"}
	case DeclaredIn(err, "github.com/twilio", "github.com/elastic", "github.com/olivere/elastic", "github.com/opensearch-project"):
		paths = append([]string{"Status"}, paths...)
	}
	for _, path := range paths {
		if status := intAtPaths(err, path); status >= 400 && status <= 599 {
			return status
		}
	}
	return 0
}

// hasRetryHeader reports whether a response header tells the client to retry.
func hasRetryHeader(err error) bool {
	for _, v := range valuesAtPaths(err, "Header", "Response.Header", "RawResponse.Header", "LastResponse.Header") {
		var header textproto.MIMEHeader
		if !v.CanConvert(reflect.TypeOf(header)) {
			continue
		}
		header, _ = reflect.TypeAssert[textproto.MIMEHeader](v.Convert(reflect.TypeOf(header)))
		if header.Get("Retry-After") != "" || header.Get("Stripe-Should-Retry") == "true" {
			return true
		}
	}
	return false
}

// transientServiceCodes identify transient failures that come without a transient HTTP status.
var transientServiceCodes = []string{
	// AWS: the lists in package aws/retry, plus DynamoDB and S3 conflicts.
	"BandwidthLimitExceeded", "EC2ThrottledException", "LimitExceededException", "PriorRequestNotComplete",
	"ProvisionedThroughputExceeded", "ProvisionedThroughputExceededException", "RequestLimitExceeded", "RequestThrottled",
	"RequestThrottledException", "SlowDown", "Throttled", "ThrottledException", "Throttling", "ThrottlingError", "ThrottlingException",
	"TooManyRequestsException", "KmsThrottled", "RequestTimeout", "RequestTimeoutException", "RequestTimeTooSkewed", "RequestExpired",
	"ExpiredToken", "ExpiredTokenException", "TransactionConflict", "TransactionConflictException", "TransactionInProgressException",
	"ReplicatedWriteConflictException", "ConditionalRequestConflict", "OperationAborted",
	// AWS refuses the program's own credentials, with the status 400 or 403.
	"UnrecognizedClientException", "InvalidClientTokenId", "InvalidAccessKeyId", "InvalidSignatureException", "SignatureDoesNotMatch",
	"IncompleteSignature", "IncompleteSignatureException", "MissingAuthenticationToken", "MissingAuthenticationTokenException",
	"InvalidToken", "AuthFailure",
	// Google Cloud
	"rateLimitExceeded", "userRateLimitExceeded", "backendError",
	// Stripe
	"idempotency_key_in_use", "lock_timeout", "rate_limit",
	// PayPal
	"PREVIOUS_REQUEST_IN_PROGRESS",
}

func hasTransientCode(err error) bool {
	if DeclaredIn(err, "github.com/aws/aws-sdk-go-v2/aws/ratelimit") { // the client used up its retries
		return true
	}
	if DeclaredIn(err, "github.com/stripe/stripe-go") && typeName(err) == "RateLimitError" {
		return true
	}
	codes := stringsAtPaths(err, "ErrorCode()", "Code()", "Code", "Errors.Reason", "CancellationReasons.Code", "Details.Issue")
	return slices.ContainsFunc(codes, func(code string) bool { return slices.Contains(transientServiceCodes, code) })
}

// rpcKind classifies a gRPC or Connect status (https://grpc.io/docs/guides/status-codes/). The
// transient codes are the same ones that idem's interceptors don't store.
func rpcKind(err error) Kind {
	for _, code := range valuesAtPaths(err, "GRPCStatus().Code()", "Code()") {
		if !code.CanUint() || !DeclaredIn(code.Interface(), "google.golang.org/grpc", "connectrpc.com/connect", "github.com/bufbuild/connect-go") {
			continue
		}
		switch code.Uint() {
		case 1, 2, 4, 8, 10, 12, 13, 14, 15:
			// Canceled, Unknown, DeadlineExceeded, ResourceExhausted, Aborted, Unimplemented,
			// Internal, Unavailable, DataLoss
			return Unavailable
		case 3, 5, 6, 9, 11: // InvalidArgument, NotFound, AlreadyExists, FailedPrecondition, OutOfRange
			return Rejected
		}
	}
	return Other
}

// webSocketKind classifies a WebSocket close code (RFC 6455, section 7.4).
func webSocketKind(err error) Kind {
	if typeName(err) != "CloseError" ||
		!DeclaredIn(err, "github.com/gorilla/websocket", "github.com/fasthttp/websocket", "github.com/coder/websocket", "nhooyr.io/websocket") {
		return Other
	}
	switch intAtPaths(err, "Code") {
	case 1000, 1001, 1005, 1006, 1015: // closed before the reply, a shutdown, no code, a cut connection, TLS
		return Lost
	case 1011, 1012, 1013, 1014: // an internal error, a restart, overload, a bad gateway
		return Unavailable
	case 1003, 1007, 1009: // the message's type, content, or size
		return Rejected
	}
	return Other
}
