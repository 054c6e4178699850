//go:build !linux

package mongocluster

import "os/exec"

// endWithParent does nothing on this system.
func endWithParent(*exec.Cmd) {}
