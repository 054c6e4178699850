package main

import (
	"fmt"
	"io"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"github.com/idem-go/idem/internal/admin"
)

// runPendingCalls implements --function for a resumable function. It runs no call that's newer than those that it showed.
func (f *changeFlags) runPendingCalls(cmd *cobra.Command, s *admin.Store, sel admin.Selection, chosen *admin.Preview) error {
	out := cmd.OutOrStdout()
	printPendingErrors(out, chosen)
	for _, group := range chosen.BySkip() {
		_, _ = fmt.Fprintf(out, "Skipping %s, such as %s, because %s.\n",
			english.Plural(group.Calls, "call", ""), shellQuote(hexName(group.Oldest.Name).Key), group.Oldest.Skip)
	}
	due, wanted := chosen.Due, chosen.Retryable()
	if due > 0 {
		_, _ = fmt.Fprintf(out, "Already due, and waiting only for Resume: %s.\n", humanize.Comma(int64(due)))
	}
	if warning := chosen.EarlySearchWarning(); warning != "" {
		_, _ = fmt.Fprintln(out, warning)
	}
	promise := " They'll run when Resume picks them up."
	if warning := admin.OverdueWarning(chosen.Overdue); warning != "" {
		_, _ = fmt.Fprintln(out, warning)
		promise = ""
	}
	switch {
	case due == chosen.Calls:
		return fmt.Errorf("%w because all of these calls are already due", errNotConfirmed)
	case wanted == 0 && due > 0:
		return fmt.Errorf("%w because these calls are already due or were skipped", errNotConfirmed)
	case wanted == 0:
		return fmt.Errorf("%w because all of these calls were skipped", errNotConfirmed)
	}
	if !f.yes {
		if err := confirm(cmd, fmt.Sprintf("Have Resume run %s now?", english.Plural(wanted, "unfinished call", ""))); err != nil {
			return err
		}
	}

	sel.Until = chosen.Newest
	n, err := s.RunPendingCalls(cmd.Context(), sel, f.reason)
	switch {
	case err != nil:
		return fmt.Errorf("made %d of %d calls due; run the command again for the rest: %w", n, wanted, err)
	case n == 0:
		return fmt.Errorf("%w because these calls ran or changed in the meantime", errNotConfirmed)
	case n < wanted:
		_, _ = fmt.Fprintf(out, "Left alone because they ran or changed in the meantime: %d.\n", wanted-n)
	}
	_, err = fmt.Fprintf(out, "Calls now due: %s.%s\n", humanize.Comma(int64(n)), promise)
	return err
}

// explainNoMatch shows the errors that the function's calls do have, if it has any calls.
func explainNoMatch(cmd *cobra.Command, s *admin.Store, sel admin.Selection) error {
	all, err := s.PreviewPendingCalls(cmd.Context(), admin.Selection{Operation: sel.Operation, Function: sel.Function})
	switch {
	case err != nil:
		return err
	case all.Calls == 0:
		return fmt.Errorf("%w because %q has no unfinished calls in operation %q; for jobs, --error requires --dead-letters",
			errNotConfirmed, sel.Function, sel.Operation)
	}
	printPendingErrors(cmd.OutOrStdout(), all)
	return fmt.Errorf("%w because none of these errors contains %q", errNotConfirmed, sel.Containing)
}

func printPendingErrors(out io.Writer, calls *admin.Preview) {
	printErrorTable(out, calls, table.Row{"calls", "skipped", "oldest began", "first window ends"}, func(group *admin.Summary) table.Row {
		windowEnd := ""
		if end := group.FirstWindowEnd; !end.IsZero() {
			windowEnd = humanize.Time(end)
		}
		return table.Row{group.Calls, group.Skipped, humanize.Time(group.Oldest.Began), windowEnd}
	})
}

// pendingJSON summarizes one function's unfinished or waiting calls.
type pendingJSON struct {
	Operation string    `json:"operation"`
	Function  string    `json:"function"`
	Calls     int       `json:"calls"`
	Since     time.Time `json:"since"` // when the oldest began
	NextAsk   time.Time `json:"nextAsk,omitzero"`
}

func toPendingJSON(functions []*admin.PendingFunction) (all []pendingJSON) {
	for _, f := range functions {
		all = append(all, pendingJSON{Operation: f.Operation, Function: f.Name, Calls: f.Calls, Since: f.Since.UTC(), NextAsk: f.NextAsk.UTC()})
	}
	return all
}

// notePendingCalls prints how many unfinished calls each function has, and how to run them.
func notePendingCalls(out io.Writer, page *admin.Page) {
	for _, f := range page.Pending {
		_, _ = fmt.Fprintf(out, "Unfinished calls of %q in %q: %s. The oldest began %s.\n",
			f.Name, f.Operation, formatCount(f.Calls, page.PendingPartial), humanize.Time(f.Since))
		if f.OldestIsOverdue {
			_, _ = fmt.Fprintln(out, admin.WhyOldestIsOverdue)
		}
		noteRetryCommand(out, f, "To see their errors before you run them")
	}
}

func noteRetryCommand(out io.Writer, f *admin.PendingFunction, purpose string) {
	if f.Name != "" && !f.IsJob {
		_, _ = fmt.Fprintf(out, "%s: idem retry --operation %s --function %s --why REASON\n", purpose, shellQuote(f.Operation), shellQuote(f.Name))
	}
}
