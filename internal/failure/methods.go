package failure

import "reflect"

// methodLookups finds the methods that a [valuesAtPaths] path may name. Each name must be passed to
// MethodByName as a constant. With a variable, the linker would keep every exported method in the
// user's program.
var methodLookups = map[string]func(reflect.Value) reflect.Value{
	"Code":           func(v reflect.Value) reflect.Value { return v.MethodByName("Code") },
	"ErrorCode":      func(v reflect.Value) reflect.Value { return v.MethodByName("ErrorCode") },
	"ExitCode":       func(v reflect.Value) reflect.Value { return v.MethodByName("ExitCode") },
	"GRPCStatus":     func(v reflect.Value) reflect.Value { return v.MethodByName("GRPCStatus") },
	"HTTPCode":       func(v reflect.Value) reflect.Value { return v.MethodByName("HTTPCode") },
	"HTTPStatus":     func(v reflect.Value) reflect.Value { return v.MethodByName("HTTPStatus") },
	"HTTPStatusCode": func(v reflect.Value) reflect.Value { return v.MethodByName("HTTPStatusCode") },
	"IsRetriable":    func(v reflect.Value) reflect.Value { return v.MethodByName("IsRetriable") },
	"IsRetryable":    func(v reflect.Value) reflect.Value { return v.MethodByName("IsRetryable") },
	"Retryable":      func(v reflect.Value) reflect.Value { return v.MethodByName("Retryable") },
	"RetryableError": func(v reflect.Value) reflect.Value { return v.MethodByName("RetryableError") },
	"SQLErrorClass":  func(v reflect.Value) reflect.Value { return v.MethodByName("SQLErrorClass") },
	"SQLErrorNumber": func(v reflect.Value) reflect.Value { return v.MethodByName("SQLErrorNumber") },
	"SafeToRetry":    func(v reflect.Value) reflect.Value { return v.MethodByName("SafeToRetry") },
	"StatusCode":     func(v reflect.Value) reflect.Value { return v.MethodByName("StatusCode") },
	"Temporary":      func(v reflect.Value) reflect.Value { return v.MethodByName("Temporary") },
	"Timeout":        func(v reflect.Value) reflect.Value { return v.MethodByName("Timeout") },
}
