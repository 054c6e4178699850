package main

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

const wantOutput = `server 1: charges 500 cents for order-7
          server 1 crashed, and no one retries order-7
server 2: looks for unfinished payments
server 2: creates order-7, which was paid with ch_1
server 2: mails the receipt
          the client returns and receives "paid with ch_1"
`

func TestSecondServerFinishesThePaymentOfTheFirst(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it builds a program")
	program := filepath.Join(t.TempDir(), "resume")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-o", program, ".").CombinedOutput(); err != nil {
		t.Fatalf("the command failed: %v\n%s", err, out)
	}
	out, err := exec.CommandContext(t.Context(), program).CombinedOutput()
	if err != nil || string(out) != wantOutput {
		t.Errorf("%v\n%s\nwant\n%s", err, out, wantOutput)
	}
}
