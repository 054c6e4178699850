package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/idem-go/idem/internal/testenv"
)

// mainEnv is an environment variable that makes the test binary run the program.
const mainEnv = "IDEM_TEST_MAIN"

func TestMain(m *testing.M) {
	if os.Getenv(mainEnv) != "" {
		main()
		return
	}
	m.Run()
}

func TestGuaranteeDecidesWhatARetryDoes(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), mainEnv+"=yes", "GORACE=atexit_sleep_ms=10", "TMPDIR="+t.TempDir())
	cmd.Stderr = testenv.Quiet(t)
	got, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	const want = `at-least-once
  pay: no response, because the server crashed
  pay: invoice A-7 is paid
  payment_status: charges: 2
at-most-once
  pay: no response, because the server crashed
  pay: This request may have taken effect. It was interrupted, and its outcome is unknown. Call payment_status before you try again. ` +
		`Only if you confirm that it had no effect, send it as a new request with a new key. If it did take effect, a new key repeats it.
  payment_status: charges: 1
exactly-once
  pay: no response, because the server crashed
  pay: invoice A-7 is paid
  payment_status: charges: 1
`
	if string(got) != want {
		t.Errorf("the program has printed\n%s\nwant\n%s", got, want)
	}
}

func TestStatusNeedsAnInvoice(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-serve", filepath.Join(t.TempDir(), "db"), "-guarantee", "at-most-once")
	cmd.Env = append(os.Environ(), mainEnv+"=yes", "GORACE=atexit_sleep_ms=10")
	session, err := mcp.NewClient(&mcp.Implementation{Name: "agent"}, nil).Connect(t.Context(), &mcp.CommandTransport{Command: cmd}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer session.Close()

	for _, arguments := range []map[string]string{{}, {"invoice": " "}, {"idempotency_key": "5e0c"}} {
		res, err := session.CallTool(t.Context(), &mcp.CallToolParams{Name: "payment_status", Arguments: arguments})
		if err != nil || !res.IsError {
			t.Errorf("%v: got %+v, %v; want an error result", arguments, res, err)
		}
	}
}
