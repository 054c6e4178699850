package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/idem-go/idem/cmd/idem/internal/textfile"
	"github.com/idem-go/idem/internal/admin"
)

// outcomeFlags holds the flags with which an operator states what happened, such as --succeeded or
// --not-run.
type outcomeFlags struct {
	resultJSON  string
	failureText string
	errorName   string
	errorJSON   string
	notRun      bool
	continues   bool

	status   int
	headers  []string
	body     string
	bodyFile string
}

func addOutcomeFlags(cmd *cobra.Command) *outcomeFlags {
	f := new(outcomeFlags)
	flags := cmd.Flags()
	flags.StringVar(&f.resultJSON, "succeeded", "", "record that the function succeeded with this JSON result")
	flags.StringVar(&f.failureText, "failed", "", "record that the function failed with this message, which matches your own error only with --error")
	flags.StringVar(&f.errorName, "error", "", "with --failed, the name that your program passes to idem.ReplayableSentinel or idem.Replayable")
	flags.StringVar(&f.errorJSON, "error-json", "", "with --error, the fields of a type that is registered with idem.Replayable, as JSON")
	flags.BoolVar(&f.continues, "continue", false, "let the call continue after its finished steps, once you have recorded the one at which it stopped")
	flags.BoolVar(&f.notRun, "not-run", false,
		"record that the function had no effect, so the next call runs it; if you're wrong, the effect happens twice")
	flags.IntVar(&f.status, "http-status", 0, "record an HTTP response with this status")
	flags.StringArrayVar(&f.headers, "http-header", nil, `a response header, as "Name: value"; can be repeated`)
	flags.StringVar(&f.body, "http-body", "", "the response body")
	flags.StringVar(&f.bodyFile, "http-body-file", "", "a file containing the response body (at most 32 MiB)")

	// The groups drive shell completion. PreRunE runs before cobra checks them, so users see its
	// messages instead of cobra's.
	cmd.MarkFlagsOneRequired(outcomeFlagNames...)
	cmd.MarkFlagsMutuallyExclusive(outcomeFlagNames...)
	cmd.MarkFlagsMutuallyExclusive("http-body", "http-body-file")
	cmd.PreRunE = requireOneOutcome
	return f
}

var outcomeFlagNames = []string{"succeeded", "failed", "not-run", "continue", "http-status"}

func requireOneOutcome(cmd *cobra.Command, _ []string) error {
	isGiven := cmd.Flags().Changed
	var given []string
	for _, name := range outcomeFlagNames {
		if isGiven(name) {
			given = append(given, "--"+name)
		}
	}

	switch {
	case len(given) == 0:
		return errors.New("no outcome specified; pass --succeeded, --failed, --http-status, or --not-run, or --continue after you record a step")
	case len(given) > 1:
		return fmt.Errorf("%s specify different outcomes; pass only one of them", strings.Join(given, " and "))
	case isGiven("http-body") && isGiven("http-body-file"):
		return errors.New("--http-body and --http-body-file both specify the body; pass only one of them")
	case isGiven("error") && !isGiven("failed"):
		return errors.New("--error requires --failed with the message that callers should receive")
	case isGiven("error-json") && !isGiven("error"):
		return errors.New("--error-json requires --error with the name that your program passes to idem.Replayable")
	}
	return nil
}

// toFinding converts the flags to the outcome to record, along with a confirmation prompt that
// repeats it back to the operator.
func (f *outcomeFlags) toFinding(cmd *cobra.Command) (finding admin.Finding, question string, err error) {
	switch given := cmd.Flags().Changed; {
	case given("http-status"):
		return f.toHTTPFinding()
	case given("http-header"), given("http-body"), given("http-body-file"):
		return finding, "", errors.New("--http-header, --http-body, and --http-body-file require --http-status")
	case given("succeeded"):
		if finding, err = admin.FoundSuccess([]byte(f.resultJSON)); err != nil {
			return finding, "", fmt.Errorf("--succeeded: %w", err)
		}
		return finding, "Record that the function succeeded with " + admin.Printable(f.resultJSON) + "?", nil
	case given("failed") && f.failureText == "":
		return finding, "", errors.New("--failed must not be empty; pass the error message that callers should receive")
	case given("error"):
		decline, description, err := f.toDecline()
		return decline.OfCall(), "Record that the function failed with " + description + "?", err
	case given("failed"):
		return admin.FoundFailure(f.failureText), fmt.Sprintf("Record that the function failed with %q?", f.failureText), nil
	case f.continues:
		return admin.FoundSettled(), continueQuestion, nil
	case given("continue"):
		return finding, "", errors.New("--continue=false is not an outcome; use --succeeded, --failed, --http-status, or --not-run")
	case !f.notRun:
		return finding, "", errors.New("--not-run=false is not an outcome; use --succeeded, --failed, --http-status, or --not-run")
	}
	return admin.FoundNotRun(),
		"The next call will run the function, so if it already took effect, the effect happens twice. Record it as not run?", nil
}

func (f *outcomeFlags) toDecline() (decline admin.Decline, description string, err error) {
	decline, err = admin.NewDecline(f.errorName, f.failureText, []byte(f.errorJSON))
	description = fmt.Sprintf("the error %q", f.errorName)
	if f.errorJSON != "" {
		description += " and the fields " + admin.Printable(f.errorJSON)
	}
	return decline, description, err
}

func (f *outcomeFlags) toHTTPFinding() (finding admin.Finding, question string, err error) {
	body := []byte(f.body)
	if f.bodyFile != "" {
		if body, err = readLimitedFile(f.bodyFile); err != nil {
			return finding, "", fmt.Errorf("--http-body-file: %w", err)
		}
	}
	// JSON must be UTF-8, but any other body may be binary, so it stays as it is.
	if text := textfile.Decode(body); admin.StartsLikeJSON(text) {
		body = text
	}
	finding, err = admin.FoundResponse(f.status, f.headers, body)
	return finding, fmt.Sprintf("Record a response with status %d and body %.200q?", f.status, body), err
}
