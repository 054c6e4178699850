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
)

// crashPointEnvVar is the environment variable that tells a child process which point to crash at.
const crashPointEnvVar = "IDEM_FAULTS_CRASH_AT"

// crashPointsFD is the file descriptor where a child process writes the name of each point it
// reaches.
const crashPointsFD = 3

// Crasher counts the points that a child process reaches and kills the process at one of them. A
// nil Crasher does nothing. It's safe for concurrent use.
type Crasher struct {
	crashAtPoint int
	out          *os.File

	mu            sync.Mutex
	pointsReached int
}

// CrasherFromEnv returns the Crasher for a process started by [Crash], or nil in any other process.
func CrasherFromEnv() *Crasher {
	at, err := strconv.Atoi(os.Getenv(crashPointEnvVar))
	if err != nil {
		return nil
	}
	return &Crasher{crashAtPoint: at, out: os.NewFile(crashPointsFD, "points")}
}

// Point marks a place where the process can be killed. If this is the point passed to [Crash], the
// process exits as if by kill -9, without flushing, closing, or rolling back anything.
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

// Crash runs cmd and kills it at its nth point, counting from 1, or lets it finish if n is 0. The
// program must call [Crasher.Point] on the Crasher returned by [CrasherFromEnv].
//
// Crash returns the names of the points that the process reached and whether it was killed, or an
// error if it failed for another reason. It overwrites cmd.ExtraFiles.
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
	if _, ok := errors.AsType[*exec.ExitError](err); ok && n > 0 && len(points) == n && cmd.ProcessState.ExitCode() == -1 {
		return points, true, nil
	}
	return points, false, errors.Join(err, ctx.Err())
}
