package entrypoints_test

import (
	"fmt"
	"testing"
)

// Of the differences that the comment of idem.NewOperation lists, the table has one: an error that
// the program has not declared.
func TestStrictDiffersOnlyInUndeclaredErrors(t *testing.T) {
	t.Parallel()
	eachCell(t, func(t *testing.T, endingName string, c cell) {
		t.Helper()
		if endingName == storedUndeclared {
			return
		}
		strict := c.play(t)
		if endingName == undeclared {
			if strict.stored() || strict.unknown() != c.mode.holds {
				t.Errorf("the record is %v, want that of a transient error", strict.record.State)
			}
			return
		}

		c.ending.lenient = true
		if usual := c.play(t); strict.behaviour() != usual.behaviour() {
			t.Errorf("with Strict: %s\nwithout:     %s", strict.behaviour(), usual.behaviour())
		}
	})
}

// behaviour describes what does not depend on the time or on chance.
func (o *observation) behaviour() string {
	return fmt.Sprintf("first %+v, then listed as %q with the error types %q; retry %+v, which has run: %v",
		o.first, o.listed, o.errorTypes, o.retry, o.ranAgain)
}
