package kvtest

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"

	idemkv "github.com/idem-go/idem/drivers/kv"
	"github.com/idem-go/idem/internal/testenv/fakes/kvmem"
)

// transcript is a test that only collects its messages.
type transcript struct {
	testing.TB

	text strings.Builder
}

func (r *transcript) Log(args ...any)                   { fmt.Fprintln(&r.text, args...) }
func (r *transcript) Logf(format string, args ...any)   { r.Log(fmt.Sprintf(format, args...)) }
func (r *transcript) Fatalf(format string, args ...any) { r.Fatal(fmt.Sprintf(format, args...)) }

func (r *transcript) Fatal(args ...any) {
	r.Log(args...)
	runtime.Goexit()
}

// outputOf returns what the named rule's subtest would print.
func outputOf(t *testing.T, ruleName string, c Config) (output string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		recorded := &transcript{TB: t}
		_ = runConcurrently(1, func(int) error {
			for _, r := range rules {
				if r.name == ruleName {
					recorded.Log(r.run(recorded, c))
				}
			}
			return nil
		})
		output = recorded.text.String()
	})
	return output
}

func TestMistakeInAConfigFailsOnlyItsRule(t *testing.T) {
	t.Parallel()
	returnsNil := func(testing.TB, idemkv.Backend) idemkv.Backend { return nil }
	panics := func(_ testing.TB, b idemkv.Backend) idemkv.Backend { return b.(*mutated) }
	nilPointer := func(testing.TB) idemkv.Backend { return (*kvmem.Backend)(nil) }
	const raceRule, panicked = "create-is-atomic", "the backend or a function in Config panicked"

	for name, row := range map[string]struct {
		config     Config
		rule, want string
	}{
		"no Open":                    {Config{}, raceRule, "Config.Open is required"},
		"Open returns nil":           {Config{Open: func(testing.TB) idemkv.Backend { return nil }}, raceRule, "Config.Open returned a nil backend"},
		"Open returns a nil pointer": {Config{Open: nilPointer}, raceRule, panicked},
		"Peer returns nil":           {Config{Open: openEmpty, Peer: returnsNil}, raceRule, "Config.Peer returned a nil backend"},
		"Peer panics":                {Config{Open: openEmpty, Peer: panics}, raceRule, panicked},
		"Reopen returns nil":         {Config{Open: openEmpty, Reopen: returnsNil}, reopeningRule, "Config.Reopen returned a nil backend"},
		"Reopen panics":              {Config{Open: openEmpty, Reopen: panics}, reopeningRule, panicked},
		"an option is nil":           {Config{Open: openEmpty, Options: []idemkv.Option{nil}}, raceRule, "invalid Config.Options"},
	} {
		if got := outputOf(t, row.rule, row.config); !strings.Contains(got, row.want) {
			t.Errorf("%s: got %q, want %q", name, got, row.want)
		}
	}
}

func TestWhatARunCannotTestIsUnproven(t *testing.T) {
	t.Parallel()
	bare := Config{Open: openEmpty}
	for _, name := range []string{reopeningRule, "failure-is-an-error"} {
		if got := outputOf(t, name, bare); !strings.HasPrefix(got, "unproven") {
			t.Errorf("%s: got %q, want the rule to be unproven", name, got)
		}
	}

	same := func(_ testing.TB, b idemkv.Backend) idemkv.Backend { return b }
	full := Config{Open: openEmpty, Peer: same, Reopen: same}
	ofBare, ofFull := strings.Join(bare.unproven(false), "\n"), strings.Join(full.unproven(true), "\n")
	for _, gap := range []string{"Config.Peer", "Config.Reopen", "conformance suite"} {
		if !strings.Contains(ofBare, gap) || strings.Contains(ofFull, gap) {
			t.Errorf("got %q for a bare Config whose methods fail, and %q for a full one; want %q only in the first", ofBare, ofFull, gap)
		}
	}
}
