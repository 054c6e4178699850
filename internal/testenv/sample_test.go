package testenv_test

import (
	"fmt"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

// namedTest notes whether it was skipped.
type namedTest struct {
	testing.TB

	name      string
	isSkipped bool
}

func (n *namedTest) Name() string         { return n.name }
func (n *namedTest) Skipf(string, ...any) { n.isSkipped = true }

func TestSampleOfCasesKeepsContentionAndAboutAThirdOfTheRest(t *testing.T) {
	suite := &namedTest{TB: t, name: "TestConformance"}
	runs := func(name string) bool {
		one := &namedTest{TB: t, name: suite.name + name}
		testenv.SkipUnlessSampledCase(suite, one)
		return !one.isSkipped
	}
	count := func(group string) (n int) {
		for i := range 90 {
			name := fmt.Sprintf("/%s/rule%d", group, i)
			if runs(name) != runs(name+"-2") {
				t.Errorf("only one of two attempts of %s runs", name)
			}
			if runs(name) {
				n++
			}
		}
		return n
	}

	t.Setenv("IDEM_TEST_ALL", "")
	if contention, others := count("contention"), count("leases"); !runs("") || contention != 90 || others < 20 || others > 40 {
		t.Errorf("got %d cases about contention and %d others, want 90 and about 30; the suite runs: %v", contention, others, runs(""))
	}
	t.Setenv("IDEM_TEST_ALL", "1")
	if got := count("leases"); got != 90 {
		t.Errorf("got %d cases in make test-all, want 90", got)
	}
}
