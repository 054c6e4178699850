package main

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"github.com/idem-go/idem/internal/admin"
)

const keysFileHelp = `--keys-file records one outcome for many keys, each of which you checked against the provider. Write one key on each
line, without a header. resolve shows their records first, and changes none unless every line selects exactly one
unknown outcome. If tenants share a key, narrow the search with --operation and --scope, giving the first scopes or all.
For a call with a lookup, write "KEY fence=FENCE", with the fence that you saw before you checked. Every key receives
the same result, so record a success that has an ID of its own by its key instead.`

// reviewedKey is a record that a line selected, along with what to record for it.
type reviewedKey struct {
	line   keyLine
	record admin.Record
	review admin.Review[admin.Finding]
}

// resolveMany records one finding for every key in the file.
func (c *resolveFlags) resolveMany(cmd *cobra.Command, s *admin.Store, finding admin.Finding, question string) error {
	file, err := readKeysFile(c.keysFile)
	if err != nil {
		return fmt.Errorf("--keys-file: %w", err)
	}
	keys, err := c.reviewKeys(cmd, s, file, finding)
	if err != nil {
		return err
	}

	showReviewedKeys(cmd, keys)
	if !c.change.yes {
		if err := confirm(cmd, fmt.Sprintf("This applies to all %d of the keys above. %s", len(keys), question)); err != nil {
			return err
		}
	}

	var problems lineProblems
	for i := range keys {
		k := &keys[i]
		if err := s.Resolve(cmd.Context(), k.record, k.review.Finding, c.change.reason); err != nil {
			problems = append(problems, k.line.problem(err))
		}
	}
	_, _ = fmt.Fprintf(cmd.OutOrStdout(), "Changed %d of %d keys.\n", len(keys)-len(problems), len(keys))
	if len(problems) > 0 {
		return fmt.Errorf("check these keys again, and pass a file with only them:%w", problems)
	}
	done := notRunRecordedMessage
	if finding.Ends() {
		done = outcomeRecordedMessage
	}
	_, err = fmt.Fprintln(cmd.OutOrStdout(), done)
	return err
}

// reviewKeys finds and checks each line's record, and fails unless all of them can be resolved.
func (c *resolveFlags) reviewKeys(cmd *cobra.Command, s *admin.Store, file keysFile, finding admin.Finding) ([]reviewedKey, error) {
	unknown, err := c.listUnknownByID(cmd, s)
	if err != nil {
		return nil, err
	}

	var (
		keys     []reviewedKey
		problems lineProblems
	)
	seen := map[string]bool{}
	lookalikes := file.findLookalikes(unknown)
	for _, line := range file.lines {
		listed, fence, err := line.selectWithFence(unknown)
		if err == nil {
			err = lookalikes.check(listed, fence)
		}
		if err != nil {
			problems = append(problems, line.problem(err))
			continue
		}
		if seen[listed.Stored.ID] {
			continue
		}
		seen[listed.Stored.ID] = true

		k := reviewedKey{line: line}
		if k.record, err = showIfCheckedSince(cmd, s, listed, file.savedAt, fence); err == nil {
			k.review, err = s.Review(cmd.Context(), &k.record, finding, admin.Audience(!c.change.yes))
		}
		if err != nil {
			problems = append(problems, line.problem(addFlagHintToError(cmd, err, &k.record)))
		}
		keys = append(keys, k)
	}
	if len(problems) > 0 {
		return nil, fmt.Errorf("nothing was changed; correct or remove these lines of %s:%w", c.keysFile, problems)
	}
	return keys, nil
}

// listUnknownByID reads the store once, because searching for each key could scan all of it each time.
func (c *resolveFlags) listUnknownByID(cmd *cobra.Command, s *admin.Store) (map[string][]*admin.Record, error) {
	selected := c.change.record
	if selected.operation == "" && (len(selected.scopes) > 0 || cmd.Flags().Changed("operation")) {
		return nil, errors.New("--operation must not be empty, and --scope requires it")
	}
	page, err := s.List(cmd.Context(), admin.ListParams{Operation: selected.operation, Status: admin.Unknown, Scan: admin.ScanAll, Limit: math.MaxInt})
	if err != nil {
		return nil, err
	}

	byID := map[string][]*admin.Record{}
	for i := range page.Records {
		r := &page.Records[i]
		if len(r.Scopes) >= len(selected.scopes) && slices.Equal(r.Scopes[:len(selected.scopes)], selected.scopes) {
			byID[r.Stored.ID] = append(byID[r.Stored.ID], r)
		}
	}
	return byID, nil
}

// selectWithFence is like [keyLine.selectFrom], and also returns the line's fence, or 0 if it has none.
func (l keyLine) selectWithFence(unknownByID map[string][]*admin.Record) (_ *admin.Record, fence int64, _ error) {
	r, err := l.selectFrom(unknownByID)
	if errors.Is(err, admin.ErrNotUnknown) { // otherwise, what looks like a fence is part of the key
		l, fence = l.cutFence()
		r, err = l.selectFrom(unknownByID)
	}
	return r, fence, err
}

// selectFrom returns the only unknown outcome that the line can mean.
func (l keyLine) selectFrom(unknownByID map[string][]*admin.Record) (*admin.Record, error) {
	matches := map[*admin.Record]bool{}
	for _, key := range l.readings() {
		for _, r := range unknownByID[admin.StoredID(key)] {
			matches[r] = true
		}
	}
	switch len(matches) {
	case 0:
		return nil, fmt.Errorf("%w because no unknown outcome has this key; %s", admin.ErrNotUnknown, l.adviceIfUnmatched())
	case 1:
		return slices.Collect(maps.Keys(matches))[0], nil
	}
	return nil, fmt.Errorf("%d unknown outcomes have this key; select one with --operation and --scope, or resolve it separately", len(matches))
}

// showIfCheckedSince reads a record, but refuses one that ran after the file was saved. Otherwise, using the
// same file twice could record a retry, or another tenant's payment with the same key, as not run.
func showIfCheckedSince(cmd *cobra.Command, s *admin.Store, listed *admin.Record, savedAt time.Time, fence int64) (admin.Record, error) {
	r, err := s.Show(cmd.Context(), listed.Stored)
	if err == nil {
		err = r.CheckFenceGiven(fence)
	}
	switch {
	case errors.Is(err, admin.ErrNeedsFence):
		return r, fmt.Errorf(`%w; %s write the line as "KEY fence=FENCE"`, err, noteFenceHint)
	case err != nil:
		return r, err
	case r.ClaimedAt.After(savedAt), r.MayHaveRunAgainSince(savedAt):
		return r, fmt.Errorf("its last run began after the file was saved: %w", admin.ErrChanged)
	}
	return r, r.CheckUnchanged(*listed)
}

func showReviewedKeys(cmd *cobra.Command, keys []reviewedKey) {
	t := newTable(cmd.OutOrStdout())
	t.AppendHeader(table.Row{"began", "operation", "scopes", "key"})
	var warnings []string
	for i := range keys {
		r := &keys[i].record
		name := hexName(r.Name)
		t.AppendRow(table.Row{humanize.Time(r.Began), name.Operation, strings.Join(name.Scopes, ", "), name.Key})
		if warning := keys[i].review.AllWarnings(); warning != "" {
			warnings = append(warnings, fmt.Sprintf("Warning for %s: %s", name.Key, warning))
		}
	}
	t.Render()
	for _, warning := range warnings {
		_, _ = fmt.Fprintln(cmd.ErrOrStderr(), admin.Printable(warning))
	}
}

func (l keyLine) problem(err error) error {
	return fmt.Errorf("line %d, %.300q: %w", l.number, l.text, err)
}

// lineProblems prints each of the first problems on a line of its own. It never leaves out a changed record,
// because correcting the file gives it a new time, which hides that change from [showIfCheckedSince].
type lineProblems []error //nolint:errname // it's named after what it holds

func (p lineProblems) Error() string {
	var text strings.Builder
	more := 0
	for i, err := range p {
		if i < admin.DefaultLimit || errors.Is(err, admin.ErrChanged) {
			text.WriteString("\n  " + err.Error())
		} else {
			more++
		}
	}
	if more > 0 {
		fmt.Fprintf(&text, "\n  and %d more", more)
	}
	return text.String()
}

func (p lineProblems) Unwrap() []error { return p }
