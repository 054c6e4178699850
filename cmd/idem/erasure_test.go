package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

func TestScriptOfTheErasureGuideFindsAllKeysOfAPerson(t *testing.T) {
	t.Parallel()
	testenv.NeedProgram(t, "sh")
	testenv.NeedProgram(t, "jq")
	guide, err := os.ReadFile("../../docs/how-to/erase-personal-data.md")
	testenv.Must(t, err)
	_, rest, found := strings.Cut(string(guide), "```sh\n")
	script, _, _ := strings.Cut(rest, "```")
	if !found {
		t.Fatal("docs/how-to/erase-personal-data.md contains no script")
	}

	address := newFile(t)
	op := operation(t, open(t, address), "payments", idem.AtLeastOnce)
	var want []string
	for i := range 400 { // with the records of others, that is more than one page of the script
		key := fmt.Sprintf("pay-%03d", i)
		attempt(t, op, key, nil, idem.WithScope("user 4"))
		attempt(t, op, key, nil, idem.WithScope("user 42"))
		attempt(t, op, key, nil)
		want = append(want, key)
	}

	self, err := os.Executable()
	testenv.Must(t, err)
	programs := t.TempDir()
	testenv.Must(t, os.Symlink(self, filepath.Join(programs, "idem")))
	cmd := exec.CommandContext(t.Context(), "sh", "-c", script, "find-keys", "user 4")
	cmd.Env = append(commandEnviron(), "IDEM_STORE="+address, "PATH="+programs+string(os.PathListSeparator)+os.Getenv("PATH"))
	cmd.Stderr = t.Output()
	printed, err := cmd.Output()
	testenv.Must(t, err)

	var got []string
	for line := range strings.Lines(string(printed)) {
		var r recordJSON
		testenv.Must(t, json.Unmarshal([]byte(line), &r))
		got = append(got, r.Key)
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("got %d keys, want %d, each once: %v", len(got), len(want), got)
	}
}
