package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/idem-go/idem/internal/testenv"
)

// mainEnv is an environment variable that makes the test binary run the program.
const mainEnv = "IDEM_TEST_MAIN"

func TestMain(m *testing.M) {
	if os.Getenv(mainEnv) != "" {
		main()
		return
	}
	m.Run()
}

// start starts the program with a new database, and returns its URL.
func start(t *testing.T) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-listen", "127.0.0.1:0", "-db", filepath.Join(t.TempDir(), "payments.db"))
	cmd.Env = append(os.Environ(), mainEnv+"=yes", "GORACE=atexit_sleep_ms=10")
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.Stderr = testenv.Quiet(t)
	out, err := cmd.StdoutPipe()
	testenv.Must(t, err)
	testenv.Must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	url, err := bufio.NewReader(out).ReadString('\n')
	testenv.Must(t, err)
	return strings.TrimSpace(url)
}

// browser starts a headless browser.
func browser(t *testing.T) context.Context {
	t.Helper()
	path := ""
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if found, err := exec.LookPath(name); err == nil && path == "" {
			path = found
		}
	}
	if path == "" {
		t.Skip("the page cannot be tested, because chromium is not installed (Debian: apt-get install chromium)")
	}
	opts := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.WindowSize(1200, 900))
	ctx, cancel := chromedp.NewExecAllocator(context.WithoutCancel(t.Context()), opts...)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewContext(ctx, chromedp.WithErrorf(func(string, ...any) {})) // ignore warnings about unknown events of newer browsers
	t.Cleanup(cancel)
	return ctx
}

// visitor is a user of the page.
type visitor struct {
	t   *testing.T
	ctx context.Context
}

// ask runs an action in the browser, and returns its result.
func ask[T any](v visitor, action chromedp.Action[T]) T {
	v.t.Helper()
	got, err := chromedp.Run(v.ctx, action)
	testenv.Must(v.t, err)
	return got
}

// script evaluates an expression in the page, and returns its value.
func script[T any](v visitor, expression string) T {
	v.t.Helper()
	return ask(v, chromedp.Evaluate[T](expression))
}

// click clicks on a button, and waits for the answers.
func (v visitor) click(id string) {
	v.t.Helper()
	ask(v, chromedp.Click(chromedp.CSS("#"+id+":enabled")))
	ask(v, chromedp.WaitReady(chromedp.CSS(`body[data-busy="no"]`)))
}

// answer returns the status of answer n, followed by " replayed" if it is a replay. The newest
// answer is number 0.
func (v visitor) answer(n int) string {
	v.t.Helper()
	item := fmt.Sprintf("document.querySelectorAll('#log li')[%d].dataset.", n)
	if script[string](v, item+"replayed") == "true" {
		return script[string](v, item+"status") + " replayed"
	}
	return script[string](v, item+"status")
}

// waits reports whether the newest answer says when to retry.
func (v visitor) waits() bool {
	v.t.Helper()
	return script[string](v, "document.querySelector('#log li').dataset.retry") != ""
}

func (v visitor) charges() int {
	v.t.Helper()
	return script[int](v, "document.querySelectorAll('#charges tr').length")
}

func (v visitor) process() int {
	v.t.Helper()
	n, err := strconv.Atoi(ask(v, chromedp.Text(chromedp.CSS("#process"))))
	testenv.Must(v.t, err)
	return n
}

// want checks the newest answers and the number of charges since the last check.
func (v visitor) want(what string, before *int, charges int, answers ...string) {
	v.t.Helper()
	for i, want := range answers {
		if got := v.answer(i); got != want {
			v.t.Errorf("%s: answer %d is %q, want %q", what, i, got, want)
		}
	}
	now := v.charges()
	if now-*before != charges {
		v.t.Errorf("%s: got %d new charges, want %d", what, now-*before, charges)
	}
	*before = now
}

func TestPageShowsRetriesAndCrashesUnderEachGuarantee(t *testing.T) {
	testenv.SkipUnlessAll(t, "the page in a browser")
	t.Parallel()
	ctx := browser(t)
	url := start(t)
	v := visitor{t, ctx}
	ask(v, chromedp.Navigate(url))
	ask(v, chromedp.WaitReady(chromedp.CSS("#process:not(:empty)")))
	for _, row := range []struct {
		guarantee string
		charges   int    // the charges made by the retry after the crash
		total     int    // the charges made by the crashed payment and its retry
		answer    string // the answer to the retry
	}{
		{"ExactlyOnce", 1, 1, "201"},
		{"AtLeastOnce", 1, 2, "201"},
		{"AtMostOnce", 0, 1, "409"},
	} {
		ask(v, chromedp.SetValue(chromedp.CSS("#guarantee"), row.guarantee))
		n := v.charges()
		v.click("send")
		v.want(row.guarantee+", sent", &n, 1, "201")
		v.click("retry")
		v.want(row.guarantee+", retried", &n, 0, "201 replayed")
		v.click("change")
		v.want(row.guarantee+", changed", &n, 0, "422")
		v.click("double")
		if a, b := v.answer(0), v.answer(1); (a == "201") == (b == "201") || !strings.HasPrefix(a, "201") || !strings.HasPrefix(b, "201") {
			t.Errorf("%s: the two clicks of a double-click got %q and %q", row.guarantee, a, b)
		}
		v.want(row.guarantee+", double-clicked", &n, 1)
		process := v.process()
		v.click("crash")
		v.want(row.guarantee+", crashed", &n, row.total-row.charges, "no answer")
		if v.process() == process {
			t.Error("the server process did not die")
		}
		v.click("retry")
		for began := time.Now(); v.waits() && time.Since(began) < time.Minute; { // until the lease of the killed server has expired
			v.click("retry")
		}
		v.want(row.guarantee+", retried after the crash", &n, row.charges, row.answer)
	}
	if path := os.Getenv("IDEM_TEST_SCREENSHOT"); path != "" {
		testenv.Must(t, os.WriteFile(path, ask(v, chromedp.FullScreenshot(100)), 0o600))
	}
}
