package compat_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/format/callstate"
	"github.com/idem-go/idem/internal/testenv"
)

// Every store keeps an owner as it's given, and every scenario has SQL fixtures.
func TestEveryOwnerInAFixtureIsWrittenBackUnchanged(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("testdata/v*/*.json")
	testenv.Must(t, err)

	owners := map[string]string{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		testenv.Must(t, err)
		var f fixture
		testenv.Must(t, json.Unmarshal(text, &f))
		column := slices.Index(f.Columns, "owner")
		if column < 0 {
			continue
		}
		for _, row := range f.Rows {
			if digits, isSet := strings.CutPrefix(strings.Split(row, " ")[column], "x"); isSet {
				owners[string(unhex(t, digits))] = file
			}
		}
	}

	roles := map[callstate.Role]bool{}
	for stored, file := range owners {
		decoded := callstate.ParseOwner(stored)
		roles[decoded.Role] = true
		if got := decoded.String(); got != stored || decoded.Role == callstate.Call && strings.Contains(decoded.Description, "idem.") {
			t.Errorf("%s: %q is read as %#v, and written back as %q", file, stored, decoded, got)
		}
	}
	for _, role := range []callstate.Role{callstate.Call, callstate.Step, callstate.WindowHold, callstate.LookupHold, callstate.Job, callstate.RunNow} {
		if !roles[role] {
			t.Errorf("no fixture has the role %d", role)
		}
	}
}
