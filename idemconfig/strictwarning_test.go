package idemconfig_test

import (
	"context"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/idemconfig"
	"github.com/idem-go/idem/internal/testenv"
)

const notStrictWarning = "idemconfig: operation is not strict"

func openWithLog(t *testing.T, c idemconfig.Config, opts ...idemconfig.Option) (*idemconfig.Registry, *testenv.Log) {
	t.Helper()
	log := new(testenv.Log)
	r, err := idemconfig.Open(t.Context(), c, append(opts, idemconfig.WithOptions(idem.WithLogger(log.Logger())))...)
	testenv.Must(t, err)
	t.Cleanup(func() { testenv.Must(t, r.Close(context.WithoutCancel(t.Context()))) })
	return r, log
}

func wantWarnings(t *testing.T, log *testenv.Log, countByAlias map[string]int) {
	t.Helper()
	for alias, want := range countByAlias {
		if got := log.Lines("level=WARN", notStrictWarning, "operation="+alias+" "); len(got) != want {
			t.Errorf("%s: got the warnings %q, want %d", alias, got, want)
		}
	}
}

func TestOpenWarnsOnceForEachOperationWithTheDeprecatedDefaults(t *testing.T) {
	t.Parallel()
	const guarantee = "at-least-once"
	r, log := openWithLog(t, idemconfig.Config{Store: "memory:", Default: "payments", Operations: map[string]idemconfig.Operation{
		"payments": {Guarantee: guarantee},
		"emails":   {Guarantee: guarantee},
		"blank":    {Guarantee: guarantee, StoredFailures: " "},
		"strict":   {Guarantee: guarantee, Strict: true},
		"declared": {Guarantee: guarantee, StoredFailures: "declared"},
		"default":  {Guarantee: guarantee, StoredFailures: "default"},
		"code":     {Guarantee: guarantee},
	}}, idemconfig.WithOperation("code", idem.Strict()))
	wantReceipt(t, r, "first", "first")

	wantWarnings(t, log, map[string]int{"payments": 1, "emails": 1, "blank": 1, "strict": 0, "declared": 0, "default": 0, "code": 0})
}

func TestEnvironmentDecidesWhichOperationsAreWarnedAbout(t *testing.T) {
	t.Setenv("IDEM_STORE", "memory:")
	for _, alias := range []string{"PAYMENTS", "EMAILS", "REFUNDS"} {
		t.Setenv("IDEM_"+alias+"_GUARANTEE", "at-least-once")
	}
	t.Setenv("IDEM_EMAILS_STRICT", "true")
	t.Setenv("IDEM_REFUNDS_STORED_FAILURES", "declared")
	c := idemconfig.FromEnv("payments", "emails", "refunds")

	_, log := openWithLog(t, c)
	wantWarnings(t, log, map[string]int{"payments": 1, "emails": 0, "refunds": 0})

	_, log = openWithLog(t, c, idemconfig.WithOptions(idem.Strict()))
	wantWarnings(t, log, map[string]int{"payments": 0})
}
