package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

// edit is a change that settle.go's comments ask for, in settle.go or in the program that calls it.
type edit struct{ name, before, after string }

var ownDecline = edit{"ErrDeclined", `ErrDeclined = errors.New("declined")`, "ErrDeclined = errRefused"}

var editsByService = map[string][]edit{
	"step": {
		ownDecline,
		{"Step", `payStep    string`, `payStep = "pay"`},
	},
	"saga": {
		ownDecline,
		{"payoutFunc", `payoutFunc = "pay out"`, `payoutFunc = ""`},
		{"referenceOf", "return u.StepKey(payoutPurpose, step...)", "return u.Key"},
	},
	"http": {
		{"payoutFunc", `payoutFunc = "pay out"`, `payoutFunc = "POST /accounts/{id}/payouts"`},
		{"KeyOptions", "keyOptions []idem.KeyOption", `keyOptions = idemhttp.KeyOptions("POST", "/", "")`},
		{"resultOf", "func resultOf(p Payment) (any, error) {", "func resultOf(p Payment) (any, error) {\nreturn responseTo(p), nil"},
	},
}

// runAdapted runs testdata/incident.go with an edited copy of settle.go, and returns its output.
func runAdapted(t *testing.T, service string, edits []edit) string {
	t.Helper()
	replacements := []string{"10 * time.Minute", "time.Duration(0)"}
	for _, e := range edits {
		replacements = append(replacements, e.before, e.after)
	}

	dir := t.TempDir()
	args := []string{"run", "-ldflags=-s -w"}
	for _, name := range []string{"settle.go", "testdata/incident.go"} {
		source, err := os.ReadFile(name)
		testenv.Must(t, err)
		adapted := filepath.Join(dir, filepath.Base(name))
		testenv.Must(t, os.WriteFile(adapted, []byte(strings.NewReplacer(replacements...).Replace(string(source))), 0o600))
		args = append(args, adapted)
	}

	out, err := exec.CommandContext(t.Context(), "go", append(args, service)...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return string(out)
}

func TestAdaptedSettlerSettlesEverythingUnlessAnEditIsForgottenAndThenNothing(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it builds a program")
	testenv.NeedProgram(t, "go")
	for service, edits := range editsByService {
		t.Run(service, func(t *testing.T) {
			t.Parallel()
			const settled = "refused py_paid py_lost after 3 requests"
			if out := runAdapted(t, service, edits); !strings.Contains(out, settled) {
				t.Errorf("got %q, want %q", out, settled)
			}

			const untouched = "unknown unknown unknown after 2 requests"
			for i, forgotten := range edits {
				if out := runAdapted(t, service, slices.Delete(slices.Clone(edits), i, i+1)); !strings.Contains(out, untouched) {
					t.Errorf("without editing %s: got %q, want %q", forgotten.name, out, untouched)
				}
			}
		})
	}
}
