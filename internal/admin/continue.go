package admin

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
)

// ErrUnsettled is returned for [FoundSettled] if the call may have had an effect that no step records.
var ErrUnsettled = errors.New("continuing could repeat an effect")

// FoundSettled lets a call continue after its finished steps. It changes the record as [FoundNotRun]
// does, but the operator vouches for nothing, so [Store.Review] accepts it only if [Record.CheckSettled]
// does.
func FoundSettled() Finding {
	return Finding{description: "continued", action: driver.ResolveNotRun, needsSettledSteps: true}
}

func (s *Store) checkSettled(ctx context.Context, r *Record) error {
	if err := r.CheckOpen(); err != nil {
		return err
	}
	interrupted, err := s.InterruptedSteps(ctx, r)
	if err != nil {
		return err
	}
	return r.CheckSettled(interrupted)
}

// CheckSettled returns an error that wraps [ErrUnsettled] unless an operator recorded the step at which the
// call stopped, and every other step that began has an outcome. interrupted comes from [Store.InterruptedSteps].
func (r Record) CheckSettled(interrupted []string) error {
	switch {
	case len(interrupted) > 0:
		return fmt.Errorf("%w, because the steps %q were interrupted and have no outcome", ErrUnsettled, interrupted)
	case !r.HasProgress():
		return fmt.Errorf("%w, because the call has no finished step, so its whole function would run again", ErrUnsettled)
	case !r.hasJustSettledStep():
		return fmt.Errorf("%w, because no step was recorded since the call was last claimed, "+
			"so it may have had an effect outside its steps", ErrUnsettled)
	// Recording the step accounted for all earlier runs, but one with the same time may have begun afterward.
	case r.raw.ClaimedAt.Before(r.Steps[len(r.Steps)-1].CompletedAt):
	case time.Since(time.UnixMicro(r.raw.Generation)) >= engine.StepRetention:
		return fmt.Errorf("%w, because the call began over a day ago, so the record of an interrupted step may have expired", ErrUnsettled)
	}
	return nil
}
