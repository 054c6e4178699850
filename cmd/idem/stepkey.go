package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/format/identity"
)

const stepKeyHelp = `--purpose computes the key that Attempt.StepKey returns for that purpose. For a step with a lookup, that's
its Provider.KeyPurpose. idem refuses a purpose if an UntilDone call's records show that it sent another key. Otherwise, it
doesn't know what the function really sent, and a misspelled purpose or step also yields a key, which the provider has never
seen. Check that at least some of the keys match the provider's before you record --not-run, or you may pay twice.

Each step has its own keys, so for a call with steps, --purpose requires --step. If the function really obtained its
key outside its steps, or from Attempt.DownstreamKey, pass --outside-steps instead.`

// stepKeyFlags holds --purpose and --step, which recompute the key that a function sent to a
// provider, so that an operator can look up the request there.
type stepKeyFlags struct {
	cmd     *cobra.Command
	purpose string
	steps   []string
	outside bool

	unchecked bool
}

func addStepKeyFlags(cmd *cobra.Command, purposeUsage string) *stepKeyFlags {
	f := &stepKeyFlags{cmd: cmd}
	cmd.Flags().StringVar(&f.purpose, "purpose", "", purposeUsage)
	cmd.Flags().StringArrayVar(&f.steps, "step", nil,
		"with --purpose, the step that called Attempt.StepKey; repeat it for nested steps, outermost first")
	cmd.Flags().BoolVar(&f.outside, "outside-steps", false, "with --purpose, the function has steps, but called Attempt.StepKey outside them")
	cmd.Flags().BoolVar(&f.unchecked, "no-check", false, "with --purpose, compute the key although the store knows only of others")
	return f
}

// isRequested reports whether --purpose was passed. Checking for an empty value wouldn't work,
// because "" is a valid purpose.
func (f *stepKeyFlags) isRequested() bool { return f.cmd.Flags().Changed("purpose") }

func (f *stepKeyFlags) check() error {
	switch {
	case len(f.steps) > 0 && !f.isRequested():
		return errors.New("--step requires --purpose")
	case f.unchecked && !f.isRequested():
		return errors.New("--no-check requires --purpose")
	case f.outside && (!f.isRequested() || len(f.steps) > 0):
		return errors.New("--outside-steps requires --purpose, and can't be combined with --step")
	}
	return nil
}

// checkAgainst refuses, or warns about, keys that the calls probably didn't send.
func (f *stepKeyFlags) checkAgainst(s *admin.Store, calls ...admin.Record) error {
	if !f.isRequested() {
		return nil
	}
	if err := admin.CheckPurpose(f.purpose); err != nil { // a program may really use such a purpose
		_, _ = fmt.Fprintf(f.cmd.ErrOrStderr(), "Warning: %v.\n", err)
	}
	if !f.outside {
		switch err := f.warn(s.CheckStepKeys(f.cmd.Context(), calls, f.steps)); {
		case errors.Is(err, admin.ErrStepNeeded):
			return fmt.Errorf("%w; add --step with the step that called StepKey, or --outside-steps if none did", err)
		case err != nil:
			return err
		}
	}
	if f.unchecked {
		return nil
	}
	err := f.warn(s.CheckPurposeWasSent(f.cmd.Context(), calls, f.purpose, f.steps))
	if errors.Is(err, admin.ErrWrongPurpose) {
		return fmt.Errorf("%w; if your code also sends a key for this purpose, add --no-check", err)
	}
	return err
}

// warn prints the warning, if there is one, and returns err.
func (f *stepKeyFlags) warn(warning string, err error) error {
	if warning != "" {
		_, _ = fmt.Fprintln(f.cmd.ErrOrStderr(), "Warning:", warning)
	}
	return err
}

func (f *stepKeyFlags) keyOf(r *admin.Record) string {
	return identity.DownstreamKey(r.Stored, f.purpose, f.steps)
}
