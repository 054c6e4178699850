package conformance

import (
	"os"
	"os/exec"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// fullHarness returns a correct harness with all of its functions.
func fullHarness(bubble bool) Harness {
	h := sessions{}.fault("").harnessFor(bubble)
	withWire(wireFault{})(&h)
	h.Advance = func(_ testing.TB, d time.Duration) { time.Sleep(d) }
	return h
}

// replacing returns h with another function in one field. The replacement receives the original one.
func replacing(h Harness, field string, replacement func(original reflect.Value, args []reflect.Value) []reflect.Value) Harness {
	original := reflect.ValueOf(h).FieldByName(field)
	reflect.ValueOf(&h).Elem().FieldByName(field).Set(reflect.MakeFunc(original.Type(), func(args []reflect.Value) []reflect.Value {
		return replacement(original, args)
	}))
	return h
}

func omitting(h Harness, fields ...string) Harness {
	for _, field := range fields {
		reflect.ValueOf(&h).Elem().FieldByName(field).SetZero()
	}
	return h
}

func panicking(reflect.Value, []reflect.Value) []reflect.Value { panic("a mistake in the harness") }

func returningZero(original reflect.Value, _ []reflect.Value) (results []reflect.Value) {
	for result := range original.Type().Outs() {
		results = append(results, reflect.Zero(result))
	}
	return results
}

// harnessFunctions returns the names of the fields that hold a function, except for Open, which Run tries before any case.
func harnessFunctions() (names []string) {
	for field := range reflect.TypeFor[Harness]().Fields() {
		if field.Type.Kind() == reflect.Func && field.Name != "Open" {
			names = append(names, field.Name)
		}
	}
	return names
}

// functionsUsedBy returns the fields that a case calls in a correct harness.
func functionsUsedBy(t *testing.T, c testCase) (used []string) {
	t.Helper()
	h := fullHarness(c.canRunInBubble())
	isCalled := map[string]*atomic.Bool{}
	for _, field := range harnessFunctions() {
		isCalled[field] = new(atomic.Bool)
		h = replacing(h, field, func(original reflect.Value, args []reflect.Value) []reflect.Value {
			isCalled[field].Store(true)
			return original.Call(args)
		})
	}
	c.execute(t, h)

	for field, called := range isCalled {
		if called.Load() {
			used = append(used, field)
		}
	}
	return used
}

// If a panic escapes from a case, this test ends the whole binary.
func TestMistakeInAHarnessFailsOnlyTheCasesThatMeetIt(t *testing.T) {
	t.Parallel()
	for _, c := range allCases() {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			h := fullHarness(c.canRunInBubble())
			for _, field := range functionsUsedBy(t, c) {
				mayPanic := field == "Effect" && strings.HasPrefix(c.name, "hiding/") // it has no transaction there
				if r := c.execute(t, replacing(h, field, panicking)); !r.Failed() && !mayPanic {
					t.Errorf("the case passed although %s panicked", field)
				}
				if r := c.execute(t, replacing(h, field, returningZero)); strings.Contains(r.text(), "nil pointer") {
					t.Errorf("if %s returns zero values, got %s, want a message that names the mistake", field, r.text())
				}

				if without := omitting(h, field); !strings.HasPrefix(field, "Effect") { // Run refuses to start without those
					if r := c.execute(t, without); strings.Contains(r.text(), "nil pointer") {
						t.Errorf("without %s, got %s, want no panic", field, r.text())
					}
				}
			}
		})
	}
}

// outputInChild runs failing in another process, which calls the same test, and returns what that prints.
func outputInChild(t *testing.T, failing func()) string {
	t.Helper()
	const variable = "IDEM_TEST_FAILING_HARNESS"
	if os.Getenv(variable) != "" {
		failing()
		t.FailNow()
	}

	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), variable+"=1")
	output, _ := child.CombinedOutput() // its status says that the test failed
	return string(output)
}

func TestExactlyOnceNeedsEffectsBeforeAnyCaseRuns(t *testing.T) {
	t.Parallel()
	got := outputInChild(t, func() { Run(t, omitting(fullHarness(true), "Skewed", "Effect", "Effects")) })
	if !strings.Contains(got, "Harness.Effect and Harness.Effects are required") || strings.Count(got, "--- FAIL") != 1 {
		t.Errorf("got\n%s\nwant one failure, which names the missing fields", got)
	}
}

func TestGoroutineThatOutlivesItsBubbleFailsOnlyItsCase(t *testing.T) {
	t.Parallel()
	got := outputInChild(t, func() {
		for _, run := range []func(*suite){
			func(*suite) { go func() { select {} }() },
			func(*suite) { select {} },
		} {
			c := testCase{run: run}
			c.report(t, nil, c.execute(t, fullHarness(true)))
		}
	})
	if strings.Count(got, "a cleanup must stop each goroutine") != 2 {
		t.Errorf("got\n%s\nwant two failed cases that name the mistake", got)
	}
}
