package testenv

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"testing"
)

// Child is a role that the test binary can play in a child process. Its value is the name of the
// environment variable that carries the task, as JSON.
type Child[Task any] string

// Main returns at once, unless this process is such a child. Then it calls run and exits. Call it
// first in TestMain.
func (c Child[Task]) Main(run func(Task) error) {
	encoded := os.Getenv(string(c))
	if encoded == "" {
		return
	}

	var task Task

	err := json.Unmarshal([]byte(encoded), &task)
	if err == nil {
		err = run(task)
	}

	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}

	os.Exit(0)
}

// Command returns the command that starts a child with the task. The child is killed when the test
// ends.
func (c Child[Task]) Command(tb testing.TB, task Task) *exec.Cmd {
	tb.Helper()

	encoded, err := json.Marshal(task)
	Must(tb, err)

	cmd := exec.CommandContext(tb.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), string(c)+"="+string(encoded))

	return cmd
}

// Start starts a child with the task. The returned channel is closed when the child has ended.
func (c Child[Task]) Start(tb testing.TB, task Task) <-chan struct{} {
	tb.Helper()

	cmd := c.Command(tb, task)
	cmd.Stderr = os.Stderr
	Must(tb, cmd.Start())

	ended := make(chan struct{})
	go func() {
		_ = cmd.Wait()
		close(ended)
	}()
	tb.Cleanup(func() { <-ended })

	return ended
}

// Die kills this process, so that no deferred function runs. It does not return.
func Die() {
	if self, err := os.FindProcess(os.Getpid()); err == nil {
		_ = self.Kill()
	}

	select {} // wait for the signal
}
