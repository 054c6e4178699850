package entrypoints_test

import (
	"cmp"
	"log/slog"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/gin-gonic/gin"

	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/internal/testenv"
)

// withMistakes is the environment variable that makes the test of the right programs explore the
// faulty ones. Explore then fails, so that needs a process of its own.
const withMistakes = "IDEM_TEST_MISTAKES"

func TestMain(m *testing.M) {
	gin.SetMode(gin.ReleaseMode)
	slog.SetDefault(quiet)
	testenv.UseMemory()
	m.Run()
}

// programsByGuarantee returns the programs' names. Those with the same guarantee are adjacent, so a
// sample that skips one behind a door tries the next.
func programsByGuarantee() []string {
	return slices.SortedFunc(maps.Keys(programs), func(a, b string) int {
		return cmp.Or(cmp.Compare(programs[a].guarantee, programs[b].guarantee), cmp.Compare(a, b))
	})
}

func TestRightProgramPassesBehindEveryDoor(t *testing.T) {
	t.Parallel()
	faulty := os.Getenv(withMistakes) != ""
	for row, name := range programsByGuarantee() {
		for column, doorName := range slices.Sorted(maps.Keys(doors)) {
			t.Run(name+"/"+doorName, func(t *testing.T) {
				t.Parallel()
				if !faulty { // otherwise, the parent process has chosen this combination
					testenv.SkipUnlessInSample(t, row, column)
				}
				program, through := programs[name], doors[doorName]
				idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
					return through(p, quietOperation(p, "orders", program.guarantee), program.build(p, faulty))
				}, program.options...)
			})
		}
	}
}

func TestMistakeIsFoundBehindEveryDoor(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "it runs again after a stall")
	for row, name := range programsByGuarantee() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			program := programs[name]
			_, usual := exploreFaulty(t, name, "net-http")

			// With row+1, these are the doors that the right program skips.
			for _, door := range testenv.Sample(slices.Sorted(maps.Keys(doors)), row+1) {
				output, failed := exploreFaulty(t, name, door)
				for try := 1; try < maxExplorations && differOnlyInCancels(failures(failed, door), failures(usual, door)); try++ {
					_, usual = exploreFaulty(t, name, "net-http")
					output, failed = exploreFaulty(t, name, door)
				}
				if !strings.Contains(output, program.finding) || !failed[program.schedule] {
					t.Errorf("%s: want %q in the schedule %q, got\n%s", door, program.finding, program.schedule, output)
				}
				got, want := failures(failed, door), failures(usual, door)
				if !slices.Equal(got, want) {
					t.Errorf("%s: the schedules %q fail, want %q as with net/http", door, got, want)
				}
			}
		})
	}
}

// maxExplorations limits how often a program is explored behind one door. Explore gives a server
// one second to notice that its client has left. If the machine stalls for longer, a schedule with
// a cancellation runs without it, and may end differently.
const maxExplorations = 4

// differOnlyInCancels reports whether two lists of schedules differ, but are equal without those
// that cancel the caller.
func differOnlyInCancels(a, b []string) bool {
	withoutCancels := func(schedules []string) []string {
		return slices.DeleteFunc(slices.Clone(schedules), func(s string) bool { return strings.HasPrefix(s, "cancel") })
	}
	return !slices.Equal(a, b) && slices.Equal(withoutCancels(a), withoutCancels(b))
}

var result = regexp.MustCompile(`--- (PASS|FAIL): [^/ ]+/[^/ ]+/[^/ ]+/?(\S*) `)

// exploreFaulty returns what Explore prints for a faulty program, and for each schedule whether it
// fails. The name "" stands for the whole test.
func exploreFaulty(t *testing.T, program, door string) (output string, failed map[string]bool) {
	t.Helper()
	only := strings.ReplaceAll("^TestRightProgramPassesBehindEveryDoor$/^"+program+"$/^"+door+"$", " ", "_")
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run="+only)
	child.Env = append(os.Environ(), withMistakes+"=1")
	printed, _ := child.CombinedOutput() // its status says that a test has failed

	failed = map[string]bool{}
	for _, line := range result.FindAllStringSubmatch(string(printed), -1) {
		failed[line[2]] = line[1] == "FAIL"
	}
	return string(printed), failed
}

// failures returns the schedules that have failed, without those that mean something else behind
// the door. Fiber cancels no handler, a consumer cancels every handler, and a broker never abandons
// a message.
//
// It also leaves out a caller that leaves just after the commit. Whether the engine still hears of
// that commit, and runs the functions of AfterCommit before the process ends, depends on the speed
// of the machine.
func failures(failed map[string]bool, door string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(failed)), func(schedule string) bool {
		return !failed[schedule] || strings.HasPrefix(schedule, "cancel_after_commit") ||
			(strings.HasPrefix(door, "Fiber") || door == "queue") && strings.HasPrefix(schedule, "cancel") ||
			door == "queue" && strings.HasSuffix(schedule, "abandon")
	})
}
