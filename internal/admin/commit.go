package admin

import (
	"context"
	"fmt"
	"slices"

	"github.com/idem-go/idem/internal/driverkit/enlist"
	"github.com/idem-go/idem/internal/driverkit/traits"
)

// Under idem.WithOwnTransaction, a record's status doesn't show whether its function runs again. A
// stuck or released key may have a commit mark, which only Show looks for, because a list would
// need a query for each row.

// OmittedResult names what a retry receives after a commit without a result, both in Go and over a
// transport.
const OmittedResult = "ErrResultOmitted (response_omitted)"

// separateCommitMark moves the commit mark, which the store lists as a step, from r.Steps to
// r.HasCommitMark. If the steps weren't listed, it looks for the mark anyway, because an operator
// would take its absence to mean that nothing committed.
func (s *Store) separateCommitMark(ctx context.Context, r *Record, generation int64, stepsWereListed bool) error {
	marks := traits.Of(s.driver).CommitMarks
	// No step can finish after the commit, so if a real step has the same name, the mark is the
	// later one.
	position := -1
	for i, step := range r.Steps {
		if step.Name == enlist.MarkStepName {
			position = i
		}
	}
	if marks == nil || stepsWereListed && position < 0 {
		return nil
	}

	isMark, err := marks.IsVisible(ctx, enlist.Mark{Key: r.Stored, Generation: generation})
	if err != nil {
		return fmt.Errorf("cannot tell whether the key's transaction committed: %w", err)
	}
	r.HasCommitMark = isMark
	if isMark && position >= 0 {
		r.Steps = slices.Delete(r.Steps, position, position+1)
	}
	return nil
}

// Committed reports whether the key's enlisted transaction is known to have committed. It's false
// for a record from a list.
func (r Record) Committed() bool { return r.HasCommitMark || r.endedWithoutResult() }

// CommittedWithoutResult reports whether a retry receives [OmittedResult] because the function
// crashed or failed after its commit.
func (r Record) CommittedWithoutResult() bool {
	return r.endedWithoutResult() || r.HasCommitMark && (r.Status == Stuck || r.Status == Released)
}

func (r Record) endedWithoutResult() bool { return r.Outcome != nil && r.Outcome.OnlyCommitted }

// ExplainCommit describes what a retry receives now that the key's transaction committed, as a
// lowercase clause. It returns "" if there was no commit, or if the status's usual explanation
// still holds.
func (r Record) ExplainCommit() string {
	switch {
	case r.CommittedWithoutResult():
		return "the transaction committed, but no result was stored, so a retry receives " + OmittedResult +
			" without running the function"
	case !r.HasCommitMark:
		return ""
	case r.Status == Running:
		return "the transaction committed, and the call is still running or just crashed, so a retry has to wait; " +
			"it then receives the result, or " + OmittedResult + " if none was stored"
	case r.Outcome != nil && r.Outcome.Transformed:
		return "the transaction committed, and only your program can read the outcome, so a retry receives " +
			"the result, or " + OmittedResult + " if none was stored"
	}
	return ""
}
