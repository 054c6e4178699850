package main

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/format/identity"
)

const stepKeyHelp = `--purpose computes the key that Attempt.StepKey returns for that purpose. idem doesn't know what the function really
sent, and a misspelled purpose or step also yields a key, which the provider has never seen. Check that at least some
of the keys match the provider's before you record --not-run, or you may pay twice.`

// stepKeyFlags holds --purpose and --step, which recompute the key that a function sent to a
// provider, so that an operator can look up the request there.
type stepKeyFlags struct {
	cmd     *cobra.Command
	purpose string
	steps   []string
}

func addStepKeyFlags(cmd *cobra.Command, purposeUsage string) *stepKeyFlags {
	f := &stepKeyFlags{cmd: cmd}
	cmd.Flags().StringVar(&f.purpose, "purpose", "", purposeUsage)
	cmd.Flags().StringArrayVar(&f.steps, "step", nil,
		"with --purpose, the step that called Attempt.StepKey; repeat it for nested steps, outermost first")
	return f
}

// isRequested reports whether --purpose was passed. Checking for an empty value wouldn't work,
// because "" is a valid purpose.
func (f *stepKeyFlags) isRequested() bool { return f.cmd.Flags().Changed("purpose") }

func (f *stepKeyFlags) check() error {
	if len(f.steps) > 0 && !f.isRequested() {
		return errors.New("--step requires --purpose")
	}
	return nil
}

func (f *stepKeyFlags) keyOf(r *admin.Record) string {
	return identity.DownstreamKey(r.Stored, f.purpose, f.steps)
}
