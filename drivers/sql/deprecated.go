package idemsql

import (
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/failure"
)

// Classify returns the kind of an error of a database or its client, or KindUnknown.
//
// Deprecated: every operation knows these errors; see idem.Operation.Classify.
func Classify(err error) driver.FailureKind { return failure.Classify(err) }

// Schema returns the statements that create the tables of a store.
//
// Deprecated: use [Steps].
func Schema(d Dialect, opts ...Option) ([]string, error) {
	steps, err := Steps(d, opts...)
	statements := make([]string, 0, len(steps))
	for _, step := range steps {
		statements = append(statements, step.Up...)
	}
	return statements, err
}
