package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/idemconfig"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// These tests of idemconfig are here because the root module has no YAML library.

func TestKeySpaceThatYAMLChangesIsRefused(t *testing.T) {
	t.Parallel()
	for typed, keeps := range map[string]string{
		"010": `"8"`, "1.10": `"1.1"`, "True": `"true"`, "&space 010 # renamed": `"8"`,
		`"010"`: "", "2027": "", "&space 2027 # renamed": "", "charges": "", "": "",
	} {
		var config idemconfig.Config
		file := "store: " + newFile(t) + "\noperations:\n  payments:\n    guarantee: at-least-once\n    keySpace: " + typed
		testenv.Must(t, yaml.UnmarshalWithOptions([]byte(file), &config, yaml.Strict()))

		registry, err := idemconfig.Open(t.Context(), config)
		if keeps == "" {
			testenv.Must(t, err)
			testenv.Must(t, registry.Close(t.Context()))
		} else if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), "write "+keeps+" to keep") {
			t.Errorf("%s: got %v, want ErrConfig that says to write %s", typed, err, keeps)
		}
	}
}

func TestYAMLLibraryRejectsAnOperationsUnknownFieldByDefault(t *testing.T) {
	t.Parallel()
	err := yaml.Unmarshal([]byte("operations: {payments: {retension: 7d}}"), new(idemconfig.Config))
	if err == nil || !strings.Contains(err.Error(), "retension") {
		t.Errorf("got %v, want an error that names the field", err)
	}
}

func TestOperationsCanShareSettingsThroughAYAMLAnchor(t *testing.T) {
	t.Parallel()
	var config idemconfig.Config
	testenv.Must(t, yaml.Unmarshal([]byte("operations:\n  payments: &shared\n    retention: 7d\n  refunds:\n    <<: *shared\n    wait: 1s"), &config))
	if got := config.Operations["refunds"]; got.Retention != "7d" || got.Wait != "1s" {
		t.Errorf("got %+v, want both settings", got)
	}
}

func TestProgramCanDumpAConfigurationThatHoldsAnOperation(t *testing.T) {
	t.Parallel()
	got, err := yaml.Marshal(map[string]*idem.Operation{"payments": stores.Operation(t, "payments", stores.Memory(t), idem.AtLeastOnce)})
	if string(got) != "payments: {}\n" || err != nil {
		t.Errorf("got %q and %v, want an empty operation", got, err)
	}
}
