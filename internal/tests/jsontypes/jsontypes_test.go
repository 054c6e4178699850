// Package jsontypes_test checks fingerprints and codec.JSON against random types, to find where idem
// and a new version of encoding/json disagree. Since reflection can't declare methods, it writes the
// types as source code, and compiles them into the program in testdata/check.
package jsontypes_test

import (
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

var (
	seed  = flag.Uint64("seed", 1, "the seed for the random types")
	count = flag.Int("types", 400, "how many types to generate")
)

func TestGeneratedTypes(t *testing.T) {
	t.Parallel()
	program := build(t, generateSource(*seed, *count))
	for name, rule := range map[string]string{
		"different requests mismatch or are refused": "fingerprints",
		"a JSON copy is faithful or an error":        "copies",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			output, err := exec.CommandContext(t.Context(), program, rule).CombinedOutput()
			if err != nil {
				t.Fatalf("seed %d: %v\n%s", *seed, err, output)
			}
			t.Logf("%s", output)
		})
	}
}

// build compiles the checking program with source as one more of its files.
func build(t *testing.T, source string) (program string) {
	t.Helper()
	dir := t.TempDir()
	types := filepath.Join(dir, "types.go")
	testenv.Must(t, os.WriteFile(types, []byte(source), 0o400))

	overlay := filepath.Join(dir, "overlay.json")
	replacements, err := json.Marshal(map[string]map[string]string{"Replace": {"testdata/check/types.go": types}})
	testenv.Must(t, err)
	testenv.Must(t, os.WriteFile(overlay, replacements, 0o400))

	program = filepath.Join(dir, "check.exe")
	compile := exec.CommandContext(t.Context(), "go", "build", "-buildvcs=false", "-overlay", overlay, "-o", program, "./testdata/check")
	if output, err := compile.CombinedOutput(); err != nil {
		t.Fatalf("seed %d: %v\n%s", *seed, err, output)
	}
	return program
}
