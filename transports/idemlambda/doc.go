// Package idemlambda runs idem's operations on AWS Lambda, which freezes a process when its handler
// returns and kills it at the timeout.
//
// Use [SQS] for a queue, [FunctionURL] for a function URL, and [Wrap] for any other trigger. Each
// returns a handler for lambda.Start that stops your code before the timeout and finishes idem's
// background work before the freeze. If your code uses more than one operation, pass the others to
// [WithOperations].
//
// The package is a preview that was tested against a mock of Lambda and not yet against AWS. See
// https://github.com/idem-go/idem/blob/main/docs/how-to/run-on-lambda.md for a guide.
package idemlambda
