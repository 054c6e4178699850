package main

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

func TestTenPackagesWithTheMostProcessorTimeAreListed(t *testing.T) {
	t.Parallel()
	var events strings.Builder
	for i := range 12 {
		fmt.Fprintf(&events, `{"Action":"output","Package":"p%d","Output":"processor seconds: %[1]d.250 user, 0,250 system\n"}`, i)
		fmt.Fprintf(&events, `{"Action":"pass","Package":"p%d","Elapsed":%d}`, i, 100-i)
	}
	s, err := read(strings.NewReader(events.String()))
	testenv.Must(t, err)

	got := s.describe(nil, false)
	const first, last = "elapsed\n   11.5     89.0  p11\n", "    2.5     98.0  p2\n\n0 passed"
	if !strings.Contains(got, first) || !strings.Contains(got, last) {
		t.Errorf("got\n%s\nwant a list from p11 down to p2", got)
	}
}

func TestTimedProgramReportsItsCostAndKeepsItsExitStatus(t *testing.T) {
	t.Parallel()
	output, err := exec.CommandContext(t.Context(), "bash", "../../scripts/timed", "sh", "-c", "exit 3").CombinedOutput()
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 3 {
		t.Errorf("got %v, want the exit status 3", err)
	}
	if !processorTimes.Match(output) {
		t.Errorf("got %q, want a line that matches %v", output, processorTimes)
	}
}
