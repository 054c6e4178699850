package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/base/syntax"
)

// maxClockSkew is how far the store's clock may differ from this machine's before doctor warns.
const maxClockSkew = time.Minute

func doctorCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Check a store's schema and settings, and suggest fixes",
		Long: `doctor connects to a store and checks its schema and settings for each guarantee that it supports. It also claims and
releases a test key and compares clocks, reporting "in sync" if the store's clock agrees with this machine's. If
anything needs to change, it prints instructions below the table and exits with status 1.`,
		Example: "  idem doctor --store redis://cache --guarantee at-least-once",
		Args:    requireNoArgs,
	}
	names := []string{guaranteeName(driver.AtLeastOnce), guaranteeName(driver.AtMostOnce), guaranteeName(driver.ExactlyOnce)}
	only := cmd.Flags().StringSlice("guarantee", nil, "check only these guarantees: "+strings.Join(names, ", ")+" (default all)")
	asJSON := cmd.Flags().Bool("json", false, "print JSON")
	_ = cmd.RegisterFlagCompletionFunc("guarantee", cobra.FixedCompletions(names, cobra.ShellCompDirectiveNoFileComp))
	setRunWithStore(cmd, nil, func(cmd *cobra.Command, _ []string, s *admin.Store) error {
		for i, name := range *only {
			(*only)[i] = syntax.Word(name)
			if !slices.Contains(names, (*only)[i]) {
				return fmt.Errorf("invalid --guarantee %q; must be one of %s", name, strings.Join(names, ", "))
			}
		}
		h, err := s.Examine(cmd.Context())
		if err != nil {
			return err
		}
		h.Guarantees = slices.DeleteFunc(h.Guarantees, func(f admin.Fitness) bool {
			return len(*only) > 0 && !slices.Contains(*only, guaranteeName(f.Guarantee))
		})
		addUnsupportedGuarantees(&h, *only)
		if *asJSON {
			err = printJSON(cmd.OutOrStdout(), toHealthJSON(&h))
		} else {
			showHealth(cmd.OutOrStdout(), &h)
		}
		if err == nil && !h.Fit() {
			err = errors.New("the store failed a check; see the problems above")
		}
		return err
	})
	return cmd
}

// addUnsupportedGuarantees reports a problem for each guarantee that --guarantee asked for but the
// store doesn't support. Otherwise, doctor would omit it and pass.
func addUnsupportedGuarantees(h *admin.Health, names []string) {
	for _, g := range []driver.Guarantee{driver.AtLeastOnce, driver.AtMostOnce, driver.ExactlyOnce} {
		supported := slices.ContainsFunc(h.Guarantees, func(f admin.Fitness) bool { return f.Guarantee == g })
		if !supported && slices.Contains(names, guaranteeName(g)) {
			problem := fmt.Sprintf("The %s store does not support %s.", h.Driver, guaranteeName(g))
			h.Guarantees = append(h.Guarantees, admin.Fitness{Guarantee: g, Problem: problem})
		}
	}
}

// healthJSON is the output of "idem doctor --json".
type healthJSON struct {
	Version      string               `json:"version"`
	Store        string               `json:"store"`
	Fit          bool                 `json:"fit"`
	RoundTripMS  float64              `json:"roundTripMs"`
	ClockAheadMS float64              `json:"clockAheadMs"`
	Problem      string               `json:"problem,omitempty"`
	Guarantees   []guaranteeCheckJSON `json:"guarantees"`
}

type guaranteeCheckJSON struct {
	Guarantee string   `json:"guarantee"`
	Fit       bool     `json:"fit"`
	Problem   string   `json:"problem,omitempty"`
	Warnings  []string `json:"warnings,omitempty"`
}

func toHealthJSON(h *admin.Health) healthJSON {
	v := healthJSON{
		Version: version(), Store: h.Driver, Fit: h.Fit(), Problem: h.Problem,
		RoundTripMS: milliseconds(h.RoundTrip), ClockAheadMS: milliseconds(h.ClockAhead),
	}
	for _, f := range h.Guarantees {
		v.Guarantees = append(v.Guarantees, guaranteeCheckJSON{guaranteeName(f.Guarantee), f.Problem == "", f.Problem, f.Warnings})
	}
	return v
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// showHealth prints doctor's results as a table, followed by each piece of advice once.
func showHealth(out io.Writer, h *admin.Health) {
	t := newTable(out)
	t.AppendRow(table.Row{"version", version()})
	t.AppendRow(table.Row{"store", h.Driver})
	if h.RoundTrip > 0 {
		t.AppendRow(table.Row{"round trip", h.RoundTrip.Round(10 * time.Microsecond)})
	}
	if h.RoundTrip > 0 || h.UsesLocalClock {
		t.AppendRow(table.Row{"clock", describeClock(h)})
	}
	var advice []string
	add := func(text string) {
		if text != "" && !slices.Contains(advice, text) {
			advice = append(advice, text)
		}
	}
	for _, f := range h.Guarantees {
		answer := "yes"
		if f.Problem != "" {
			answer = "no"
		}
		t.AppendRow(table.Row{guaranteeName(f.Guarantee), answer})
		add(f.Problem)
		if f.Problem != "" && f.Guarantee == driver.AtLeastOnce {
			add("If a table or index is missing or outdated, check that the URL names the right database and table, and then run idem migrate. " +
				"A new table has no records, so earlier calls can run again.")
		}
		for _, w := range f.Warnings {
			add(w)
		}
	}
	add(h.Problem)
	if h.ClockAhead.Abs() > maxClockSkew && !h.UsesLocalClock {
		add("The store's clock differs from this machine's. Leases aren't affected, but displayed times are, so synchronize the clocks.")
	}
	t.Render()
	for _, text := range advice {
		_, _ = fmt.Fprintf(out, "\n%s\n", admin.PrintableLines(text))
	}
}

func describeClock(h *admin.Health) string {
	if h.ClockUnknown {
		return "not reported by the store; keep your machines synchronized"
	}
	return formatClockOffset(h.ClockAhead)
}

func formatClockOffset(ahead time.Duration) string {
	switch gap := ahead.Abs().Round(time.Second); {
	case gap == 0:
		return "in sync"
	case ahead > 0:
		return fmt.Sprint(gap, " ahead of this machine")
	default:
		return fmt.Sprint(gap, " behind this machine")
	}
}
