package main

import (
	"go/ast"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

// programArgument says which argument of a function names a program in the PATH.
var programArgument = map[string]int{"testenv.NeedProgram": 1, "exec.LookPath": 0, "exec.Command": 0, "exec.CommandContext": 1}

// alwaysThere are the programs without which the scripts themselves do not run.
var alwaysThere = []string{"go", "sh", "bash"}

// runByMake lists the programs that the checks need although no Go code runs them. The race
// detector needs gcc.
var runByMake = []string{"gcc", "make", "shellcheck"}

func TestInstallScriptHasExactlyTheProgramsThatTheChecksRun(t *testing.T) {
	t.Parallel()
	listed, err := exec.CommandContext(t.Context(), root+"/scripts/install-programs", "--list").Output()
	testenv.Must(t, err)
	installed := append(strings.Fields(string(listed)), alwaysThere...)

	used := slices.Concat(alwaysThere, runByMake)
	eachGoFile(t, func(name string, file *ast.File) {
		for node := range ast.Preorder(file) {
			call, ok := node.(*ast.CallExpr)
			if !ok {
				continue
			}
			function := types.ExprString(call.Fun)
			position, ok := programArgument[function]
			if !ok {
				continue
			}

			program, err := strconv.Unquote(types.ExprString(call.Args[position]))
			switch {
			case err != nil && function == "testenv.NeedProgram":
				t.Errorf("%s: pass a string literal to NeedProgram, so that this test can check it", name)
			case err != nil: // usually the path of a program that the test has built
			case !slices.Contains(installed, program):
				t.Errorf("%s runs %s: add it to scripts/install-programs", name, program)
			default:
				used = append(used, program)
			}
		}
	})
	for _, program := range installed {
		if !slices.Contains(used, program) {
			t.Errorf("no test runs %s: remove it from scripts/install-programs", program)
		}
	}
}

func TestEachCheckInstallsThePrograms(t *testing.T) {
	t.Parallel()
	workflows, err := filepath.Glob(root + "/.github/workflows/*.yml")
	testenv.Must(t, err)
	for _, name := range append(workflows, root+"/.ci/run") {
		content, err := os.ReadFile(name)
		testenv.Must(t, err)
		text := string(content)
		if strings.Contains(text, "apt-get") || strings.Contains(text, " make ") && !strings.Contains(text, "scripts/install-programs") {
			t.Errorf("%s must leave the installation of programs to scripts/install-programs", name)
		}
	}
}
