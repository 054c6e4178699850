package main

import (
	"context"
	"errors"
	"os/exec"
	"strings"
	"testing"
	"unicode"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

// controlling would clear the screen, set the title, reverse the text and forge a line.
const controlling = "marker\x1b[2J\x1b]0;x\a\u009b31m\u202e\r\nstatus"

func TestNoStoredTextControlsTheTerminal(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	op := operation(t, open(t, address), controlling, idem.AtLeastOnce)
	type result map[string]map[string][]byte

	for key, failure := range map[string]error{"result": nil, "failure": idem.Permanent(errors.New(controlling)), controlling: nil} {
		for _, scope := range []string{controlling, "other"} {
			_, _ = idem.Execute(t.Context(), key, func(ctx context.Context) (result, error) {
				_, err := idem.Step(ctx, controlling, func(context.Context) (string, error) { return controlling, nil })
				return result{controlling: {controlling: []byte("text"), "body": []byte(controlling)}}, errors.Join(err, failure)
			}, idem.On(op), idem.WithScope(scope))
		}

		record := []string{key, "--operation", controlling, "--scope", controlling}
		for _, args := range [][]string{
			{"list"},
			{"list", "--json"},
			{"show", key},
			append([]string{"show"}, record...),
			append([]string{"show", "--json"}, record...),
			append([]string{"forget", "--why", controlling}, record...),
			append([]string{"resolve", "--why", controlling, "--replace", "--failed", controlling}, record...),
			append([]string{"forget", "--why", controlling, "--who", controlling, "--yes"}, record...),
		} {
			got := command(t, append(args, "--store", address)...)
			printed := got.stdout + got.stderr
			hidden := strings.ContainsFunc(printed, func(r rune) bool { return r != '\n' && !unicode.IsPrint(r) })
			if hidden || !strings.Contains(printed, "marker") {
				t.Errorf("%q: got %q, want the text in a readable form", args, printed)
			}
		}
	}
}

func TestSuggestedFlagsMeanTheSameInAShell(t *testing.T) {
	t.Parallel()
	testenv.NeedProgram(t, "bash")
	for _, scope := range []string{"plain", `a "b" \c`, "$(echo ran)", "`echo ran`", "it's $HOME!", "\x1b[2J'$(echo ran)\n"} {
		got, err := exec.CommandContext(t.Context(), "bash", "-c", "printf %s "+shellQuote(scope)).Output()
		if string(got) != scope || err != nil {
			t.Errorf("%s: got %q, %v; want %q", shellQuote(scope), got, err, scope)
		}
	}
}

func TestWordsInFlagsHaveAnyCaseAndSpaces(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	attempt(t, operation(t, open(t, address), "payments", idem.AtMostOnce), "lost", context.DeadlineExceeded)

	for _, args := range [][]string{
		{"doctor", "--guarantee", " AT_LEAST_ONCE, At-Most-Once"},
		{"list", "--status", " Unknown "},
		{"forget", "lost", "--if-status", "UNKNOWN ", "--why", "test", "--yes"},
	} {
		if got := command(t, append(args, "--store", address)...); got.status != 0 || got.stdout == "" {
			t.Errorf("%q: got %+v, want the status 0 and an answer", args, got)
		}
	}
}
