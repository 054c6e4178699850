package idem

import (
	"context"
	"errors"
	"fmt"
)

// WithResumeValues gives a resumed function the values of its caller's context that the program
// chooses, such as the tenant or the trace. Each call of a [Resumable] function stores what save
// returns with its input. Before [Operation.Resume] runs the function again, it passes those values
// to restore, and uses the context that restore returns. If restore fails, the function does not run,
// and Resume tries again later. If save has returned no values, restore is not called.
//
// The values count towards [MaxResumableInput], and are encrypted like the input. A process without
// this option leaves a call with saved values to other processes, and so does an older version of
// idem. Both functions may be called concurrently. Default: a resumed function has only the values
// of the context that was given to Resume.
func WithResumeValues(
	save func(ctx context.Context) map[string]string,
	restore func(ctx context.Context, values map[string]string) (context.Context, error),
) Option {
	return settingOption(func(s *settings, _ *Operation) error {
		s.saved = &savedValues{save: save, restore: restore}
		return errIfNil("WithResumeValues", save == nil || restore == nil)
	})
}

// savedValues holds the arguments of [WithResumeValues]. A nil pointer saves nothing.
type savedValues struct {
	save    func(context.Context) map[string]string
	restore func(context.Context, map[string]string) (context.Context, error)
}

func (s *savedValues) saveFrom(ctx context.Context) map[string]string {
	if s == nil {
		return nil
	}
	return s.save(ctx)
}

func (s *savedValues) restoreTo(ctx context.Context, values map[string]string) (context.Context, error) {
	if len(values) == 0 {
		return ctx, nil
	}
	restored, err := s.restore(ctx, values)
	switch {
	case err != nil:
		return nil, fmt.Errorf("the values of the caller cannot be restored: %w", err)
	case restored == nil:
		return nil, errors.New("the function restore of WithResumeValues has returned a nil context")
	}
	return restored, nil
}
