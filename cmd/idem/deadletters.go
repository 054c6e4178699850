package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"github.com/idem-go/idem/internal/admin"
)

// maxErrorsShown limits the summary if every job's error is different, as when it includes an ID.
const maxErrorsShown = 20

// maxErrorLength limits the characters of each error in that summary.
const maxErrorLength = 1000

// retryDeadLetters implements --dead-letters. It retries only the jobs that it showed.
func (f *changeFlags) retryDeadLetters(cmd *cobra.Command, s *admin.Store, function, errorText string) error {
	all, err := s.DeadLetters(cmd.Context(), f.record.operation, function)
	if err != nil {
		return err
	}
	if len(all) == 0 {
		return fmt.Errorf(`%w because %q has no dead letters in operation %q; check the names with "idem list --dead-letters"`,
			errNotConfirmed, function, f.record.operation)
	}
	chosen := all.Select(admin.Selection{Containing: errorText})
	if len(chosen) == 0 {
		printErrors(cmd, all.Preview())
		return fmt.Errorf("%w because none of these errors contains %q", errNotConfirmed, errorText)
	}

	preview := chosen.Preview()
	printErrors(cmd, preview)
	printSkipped(cmd, chosen.Skipped())
	wanted := preview.Retryable()
	if wanted == 0 {
		return fmt.Errorf("%w because all of these dead letters were skipped", errNotConfirmed)
	}
	if !f.yes {
		question := fmt.Sprintf("Have Resume run %s again?", english.Plural(wanted, "dead letter", ""))
		if err := confirm(cmd, question); err != nil {
			return err
		}
	}

	n, err := s.RetryDeadLetters(cmd.Context(), chosen, f.reason)
	switch {
	case err != nil:
		return fmt.Errorf("requeued %d of %d dead letters; run the command again for the rest: %w", n, wanted, err)
	case n == 0:
		return fmt.Errorf("%w because someone else retried or changed these dead letters first", errNotConfirmed)
	case n < wanted:
		_, _ = fmt.Fprintf(cmd.OutOrStdout(), "Left alone because they changed in the meantime: %d.\n", wanted-n)
	}
	return printJobsDue(cmd, n)
}

func printErrors(cmd *cobra.Command, letters *admin.Preview) {
	printErrorTable(cmd.OutOrStdout(), letters, table.Row{"jobs", "skipped", "first failed", "last failed"}, func(group *admin.Summary) table.Row {
		return table.Row{group.Calls, group.Skipped, humanize.Time(group.Oldest.FailedAt), humanize.Time(group.Newest)}
	})
}

// printErrorTable prints a row for each of the calls' errors, with the message after the given columns.
func printErrorTable(out io.Writer, calls *admin.Preview, header table.Row, columns func(group *admin.Summary) table.Row) {
	groups, more := calls.ByError(maxErrorsShown)
	t := newTable(out)
	t.AppendHeader(append(header, "error"))
	for _, group := range groups {
		text := fmt.Sprintf("%.*s", maxErrorLength, group.Oldest.Error)
		if situation := group.Oldest.Situation; situation != "" {
			text = strings.TrimSpace("(" + situation + ") " + text)
		}
		t.AppendRow(append(columns(group), text))
	}
	t.Render()
	if more > 0 {
		_, _ = fmt.Fprintf(out, "There are %d more errors. Use --error to choose by a part of the message.\n", more)
	}
}

func printSkipped(cmd *cobra.Command, skipped admin.FailedCalls) {
	for i := range skipped {
		d := &skipped[i]
		_, _ = fmt.Fprintf(cmd.OutOrStdout(), "Skipping %s, because %s.\n", shellQuote(hexName(d.Name).Key), d.Skip)
	}
}
