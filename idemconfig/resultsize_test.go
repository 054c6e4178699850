package idemconfig_test

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	idemkv "github.com/idem-go/idem/drivers/kv"
	"github.com/idem-go/idem/idemconfig"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/kvmem"
)

func TestResultSizeComesFromAFileOrTheEnvironment(t *testing.T) {
	t.Setenv("IDEM_STORE", "memory:")
	t.Setenv("IDEM_REPORTS_GUARANTEE", "at-least-once")
	t.Setenv("IDEM_REPORTS_MAX_RESULT_SIZE", "100")
	var file idemconfig.Config
	testenv.Must(t, json.Unmarshal([]byte(`{"operations": {"reports": {"store": "memory:", "guarantee": "at-least-once", "maxResultSize": 100}}}`), &file))

	for _, config := range []idemconfig.Config{file, idemconfig.FromEnv("reports")} {
		registry, err := idemconfig.Open(t.Context(), config, idemconfig.WithOptions(idem.WithMaxResultSize(1000)))
		testenv.Must(t, err)
		reports, err := registry.Operation("reports")
		testenv.Must(t, err)

		for report, want := range map[string]error{"short": nil, strings.Repeat("x", 101): idem.ErrResultOmitted} {
			build := func(context.Context) (string, error) { return report, nil }
			testenv.Must(t, testenv.ErrorOf(idem.Execute(t.Context(), report, build, idem.On(reports))))
			if _, err := idem.Execute(t.Context(), report, build, idem.On(reports)); !errors.Is(err, want) {
				t.Errorf("the replay of %d bytes returned %v, want %v", len(report), err, want)
			}
		}
	}
}

func TestResultSizeThatCannotTakeEffectIsRefused(t *testing.T) {
	small, err := idemkv.New(new(kvmem.Backend))
	testenv.Must(t, err)
	t.Setenv("IDEM_STORE", "small")
	t.Setenv("IDEM_REPORTS_GUARANTEE", "at-least-once")
	for value, want := range map[string]string{
		"4MB":     "IDEM_REPORTS_MAX_RESULT_SIZE must be a whole number",
		"-1":      "at least 1 byte",
		"8000000": "holds at most",
	} {
		t.Setenv("IDEM_REPORTS_MAX_RESULT_SIZE", value)
		_, err := idemconfig.Open(t.Context(), idemconfig.FromEnv("reports"), idemconfig.WithStore("small", small))
		testenv.WantMessage(t, err, "reports", want)
	}
}
