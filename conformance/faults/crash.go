package faults

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"sync"

	"github.com/idem-go/idem/internal/errs"
)

// crashPointEnvVar is the environment variable with the number of the point at which a child process is killed.
const crashPointEnvVar = "IDEM_FAULTS_CRASH_AT"

// crashPointsFD is the file descriptor to which a child process writes the names of the points that it reaches.
const crashPointsFD = 3

// Crasher counts the points that a child process reaches, and kills the process at one of them. A nil Crasher does
// nothing. A Crasher may be used concurrently.
type Crasher struct {
	crashAtPoint int
	out          *os.File

	mu            sync.Mutex
	pointsReached int
}

// CrasherFromEnv returns the Crasher of a process that [Crash] has started. In other processes, it returns nil.
func CrasherFromEnv() *Crasher {
	at, err := strconv.Atoi(os.Getenv(crashPointEnvVar))
	if err != nil {
		return nil
	}
	return &Crasher{crashAtPoint: at, out: os.NewFile(crashPointsFD, "points")}
}

// Point marks a place at which the process can be killed. If this is the point that was passed to [Crash], the
// process ends here as with kill -9: it flushes, closes and rolls back nothing.
func (c *Crasher) Point(name string) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pointsReached++
	_, _ = fmt.Fprintln(c.out, name)
	if c.pointsReached != c.crashAtPoint {
		return
	}
	if p, err := os.FindProcess(os.Getpid()); err == nil {
		_ = p.Kill()
	}
	select {} // wait for the signal
}

// Crash runs cmd, and kills the process at its n-th point. The points are counted from 1. If n is 0, Crash does not
// kill the process. The program must call [Crasher.Point] on the Crasher that [CrasherFromEnv] returns.
//
// Crash returns the names of the points that the process reached, and whether it was killed. It returns an error if the
// process failed in another way. Crash replaces the ExtraFiles of cmd.
func Crash(ctx context.Context, cmd *exec.Cmd, n int) (points []string, killed bool, err error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, false, err
	}
	defer func() { _ = r.Close() }()
	cmd.ExtraFiles = []*os.File{w}
	if cmd.Env == nil {
		cmd.Env = os.Environ()
	}
	cmd.Env = append(cmd.Env, crashPointEnvVar+"="+strconv.Itoa(n))
	err = cmd.Start()
	_ = w.Close() // the child process has a copy
	if err != nil {
		return nil, false, err
	}
	stop := context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() })
	defer stop()
	for lines := bufio.NewScanner(r); lines.Scan(); {
		points = append(points, lines.Text())
	}
	err = cmd.Wait()
	if _, ok := errs.As[*exec.ExitError](err); ok && n > 0 && len(points) == n && cmd.ProcessState.ExitCode() == -1 {
		return points, true, nil
	}
	return points, false, errors.Join(err, ctx.Err())
}
