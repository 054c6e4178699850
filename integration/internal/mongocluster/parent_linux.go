package mongocluster

import (
	"os/exec"
	"syscall"
)

// endWithParent keeps a server from outliving a test that has panicked or timed out.
func endWithParent(command *exec.Cmd) {
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
}
