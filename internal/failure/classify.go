package failure

import (
	"reflect"

	"github.com/idem-go/idem/driver"
)

// errorClassifiers each return a single error's kind, or Other. They don't need to unwrap it.
var errorClassifiers = [...]func(error) Kind{
	kindFromErrorMethods, stdlibErrorKind, kindFromErrorText, httpOrRPCKind, webSocketKind,
	SQLite, Postgres, MySQL, Redis, sqlServerKind, mongoKind, cassandraKind,
	amqpKind, kafkaKind, natsKind,
}

// Classify returns the [driver.FailureKind] of an error returned by a user's function, or
// KindUnknown. If any error inside err is transient, so is err, because part of the work has no
// final result.
func Classify(err error) driver.FailureKind {
	kind := driver.KindUnknown
	for _, part := range flattenErrors(err) {
		if isNetworkOrSystemError(part) {
			return driver.KindInfrastructure
		}
		for _, recognise := range errorClassifiers {
			switch recognise(part) {
			case Refused, Full, Unavailable, Denied, Aborted, Lost:
				return driver.KindInfrastructure
			case Wrong:
				kind = driver.KindBug
			case Constraint, TooLarge, Rejected:
				if kind == driver.KindUnknown {
					kind = driver.KindDomain
				}
			case Other:
			}
		}
	}
	return kind
}

// maxUnwrappedErrors limits how many errors are unwrapped, because an error may name itself as its
// cause.
const maxUnwrappedErrors = 1000

// flattenErrors returns err and all errors inside it, without nil pointers.
func flattenErrors(err error) []error {
	var found []error
	for queue := []error{err}; len(queue) > 0; queue = queue[1:] {
		if !indirect(reflect.ValueOf(queue[0])).IsValid() {
			continue
		}
		found = append(found, queue[0])
		if len(found) < maxUnwrappedErrors {
			queue = append(queue, directCauses(queue[0])...)
		}
	}
	return found
}

// directCauses is like [unwrapOnce], but also follows the conventions that predate Unwrap.
func directCauses(err error) []error {
	if inner := unwrapOnce(err); inner != nil {
		return inner
	}
	switch err := err.(type) { //nolint:errorlint // this function unwraps one level
	case interface{ Cause() error }:
		return []error{err.Cause()}
	case interface{ OrigErr() error }: // version 1 of the AWS SDK
		return []error{err.OrigErr()}
	}

	var inner []error
	if list := reflect.ValueOf(err); list.Kind() == reflect.Slice { // a batch's errors
		for i := range list.Len() {
			if one, ok := reflect.TypeAssert[error](list.Index(i)); ok {
				inner = append(inner, one)
			}
		}
	}
	return inner
}

// kindFromErrorMethods recognizes an error whose methods report that it's transient. A false result
// proves nothing, since Temporary is false even for a refused connection.
func kindFromErrorMethods(err error) Kind {
	for _, v := range valuesAtPaths(err,
		"Timeout()", "Temporary()", "Retryable()", "RetryableError()", "IsRetryable()", "IsRetriable()", "SafeToRetry()") {
		if v.Kind() == reflect.Bool && v.Bool() {
			return Unavailable
		}
	}
	return Other
}
